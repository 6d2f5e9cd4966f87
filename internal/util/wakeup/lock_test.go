package wakeup

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// With a sync.Mutex, this test would hang.
func TestLockSerialisesHoldersThatSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lock Lock
		var holders sync.WaitGroup
		start := time.Now()
		for range 3 {
			holders.Go(func() {
				lock.Lock()
				defer lock.Unlock()
				time.Sleep(time.Second)
			})
		}
		holders.Wait()
		if took := time.Since(start); took != 3*time.Second {
			t.Errorf("three holders of 1s each took %s, want 3s", took)
		}
	})
}

func TestUnlockOfAnUnlockedLockPanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("Unlock did not panic")
		}
	}()
	new(Lock).Unlock()
}
