// Package damage makes the damaged copies of a message, for the tests of every port.
package damage

import (
	"bytes"
	"iter"
)

// Copies yields a message with each of its bits flipped in turn, and then cut to each shorter length.
func Copies(message []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for bit := range 8 * len(message) {
			flipped := bytes.Clone(message)
			flipped[bit/8] ^= 1 << (bit % 8)
			if !yield(flipped) {
				return
			}
		}
		for length := range len(message) {
			if !yield(bytes.Clone(message[:length])) {
				return
			}
		}
	}
}
