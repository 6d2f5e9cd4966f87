// Package xslices has the slice helpers that the standard library lacks.
package xslices

import "iter"

// Refs iterates over pointers to the elements of a slice, which avoids copying large ones.
func Refs[T any](list []T) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for n := range list {
			if !yield(&list[n]) {
				return
			}
		}
	}
}

// Map returns the result of f for each element, or nil for an empty slice.
func Map[T, R any](list []T, f func(T) R) (out []R) {
	for _, x := range list {
		out = append(out, f(x))
	}
	return out
}
