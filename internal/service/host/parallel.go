package host

import (
	"iter"
	"sync"
)

// AsCompleted runs do for all elements in parallel, and yields the results as they complete. A
// caller that stops early does not wait for the rest.
func AsCompleted[T, R any](list []T, do func(T) (R, error)) iter.Seq2[R, error] {
	type outcome struct {
		out R
		err error
	}
	come := make(chan outcome, len(list))
	for _, x := range list {
		go func() {
			out, err := do(x)
			come <- outcome{out, err}
		}()
	}
	return func(yield func(R, error) bool) {
		for range list {
			if x := <-come; !yield(x.out, x.err) {
				return
			}
		}
	}
}

// Parallel runs do for all elements in parallel, and returns the results in the order of the list.
func Parallel[T, R any](list []T, do func(T) R) []R {
	out := make([]R, len(list))
	var all sync.WaitGroup
	for n, x := range list {
		all.Go(func() { out[n] = do(x) })
	}
	all.Wait()
	return out
}
