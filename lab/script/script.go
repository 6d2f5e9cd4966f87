// Package script is for sequences of steps that abort at the first error, as Fatal aborts a test.
// Callers clean up with defer, or after Attempt returns.
package script

import "fmt"

type failure struct{ error }

// Check aborts the script if err is not nil.
func Check(err error) {
	if err != nil {
		panic(failure{err})
	}
}

// Checkf is like Check, and adds what was being done to the error.
func Checkf(err error, doing string, args ...any) {
	if err != nil {
		Check(fmt.Errorf("%s: %w", fmt.Sprintf(doing, args...), err))
	}
}

// Must returns v, or aborts the script if err is not nil.
func Must[T any](v T, err error) T {
	Check(err)
	return v
}

// Attempt runs a script or a part of one, and returns the error that aborted it.
func Attempt(part func()) (err error) {
	defer func() {
		switch x := recover().(type) {
		case nil:
		case failure:
			err = x.error
		default:
			panic(x)
		}
	}()
	part()
	return nil
}
