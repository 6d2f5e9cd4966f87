// Package fsguard keeps a hung file system, such as an NFS mount whose server is down, from
// blocking anything but the calls that use it.
//
// [Do] puts a timeout on calls that take a path. [Thread] keeps open files away from child
// processes, which would block when they close them.
package fsguard

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// ErrHung means that a call has not returned in time. The call may still take effect later.
var ErrHung = errors.New("the file system does not respond")

const (
	// Timeout is how long Do waits.
	Timeout = time.Second
	// shortTimeout replaces it while another call is blocked: the scripts of one
	// configuration are often on the same mount, and their timeouts add up.
	shortTimeout = 100 * time.Millisecond
)

var (
	mu      sync.Mutex
	blocked = map[string]int{} // calls that have timed out and not returned, by path
)

// Do returns the result of call, or ErrHung after a timeout. A system call cannot be
// cancelled, so call keeps its thread until it returns. To bound the number of threads, Do
// fails at once for a path that has such a call.
func Do[T any](path string, call func() (T, error)) (T, error) {
	timeout := Timeout
	mu.Lock()
	if len(blocked) > 0 {
		timeout = shortTimeout
	}
	mu.Unlock()
	return within(timeout, path, call)
}

// Run is Do for a call without a result, typically a write. It always waits for the full
// Timeout, because the caller reports a timeout as a failure and does not retry.
func Run(path string, call func() error) error {
	_, err := within(Timeout, path, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// ReadFile is os.ReadFile with the timeout of Run.
func ReadFile(path string) ([]byte, error) {
	return within(Timeout, path, func() ([]byte, error) { return os.ReadFile(path) })
}

// ReadInput is safepath.ReadInput with the timeout of Run.
func ReadInput(path string, limit int64) ([]byte, error) {
	return within(Timeout, path, func() ([]byte, error) { return safepath.ReadInput(path, limit) })
}

func within[T any](timeout time.Duration, path string, call func() (T, error)) (T, error) {
	mu.Lock()
	hung := blocked[path] > 0
	mu.Unlock()
	if !hung {
		var value T
		var err error
		done := make(chan struct{})
		go func() {
			defer close(done)
			value, err = call()
		}()
		if Wait(done, timeout) {
			return value, err
		}
		count(path, 1)
		go func() {
			<-done
			count(path, -1)
		}()
	}
	var none T
	return none, fmt.Errorf("%s: %w", path, ErrHung)
}

func count(path string, n int) {
	mu.Lock()
	defer mu.Unlock()
	if blocked[path] += n; blocked[path] == 0 {
		delete(blocked, path)
	}
}

// Wait reports whether done is closed within the timeout. It waits in several steps, so that
// a pause of the whole process uses up one step and does not look like a hung file system.
func Wait(done <-chan struct{}, timeout time.Duration) bool {
	const steps = 4
	timer := time.NewTimer(timeout / steps)
	defer timer.Stop()
	for range steps {
		select {
		case <-done:
			return true
		case <-timer.C:
			timer.Reset(timeout / steps)
		}
	}
	select {
	case <-done:
		return true
	default:
		return false
	}
}
