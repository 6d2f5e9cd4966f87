package wakeup

import "sync"

// Lock is a mutex that may be held while waiting for the network or a timer. Use sync.Mutex
// everywhere else. A goroutine that waits for a sync.Mutex stops the clock of testing/synctest, so
// the timer of such a holder would never fire in a test.
//
// The zero value is unlocked. Waiters acquire the lock in order. A Lock must not be copied.
type Lock struct {
	once sync.Once
	held chan struct{} // has one element while the lock is held
}

func (l *Lock) slot() chan struct{} {
	l.once.Do(func() { l.held = make(chan struct{}, 1) })
	return l.held
}

// Lock blocks until it has acquired the lock.
func (l *Lock) Lock() { l.slot() <- struct{}{} }

// Unlock releases the lock. It panics if the lock is not held.
func (l *Lock) Unlock() {
	select {
	case <-l.slot():
	default:
		panic("bell: unlock of an unlocked Lock")
	}
}
