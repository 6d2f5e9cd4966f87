// Package backoff computes exponentially growing delays. It keeps no state and reads no clock, so
// pure cores may use it. Durations must not be negative. No result overflows.
package backoff

import (
	"math"
	"time"
)

// Unlimited is the limit of a delay that may grow for ever.
const Unlimited time.Duration = math.MaxInt64

// Delay returns first after the given number of doublings, but at most limit. A negative number
// counts as 0. Delay is for callers that count their failures.
func Delay(first, limit time.Duration, doublings int) time.Duration {
	doublings = max(doublings, 0)
	if first > limit>>doublings {
		return limit
	}
	return first << doublings
}

// Double returns twice the previous delay, but at most limit.
func Double(previous, limit time.Duration) time.Duration {
	return Delay(previous, limit, 1)
}

// Next is like Double, but returns at least first, unless limit is lower. It is for callers that
// reset their delay to 0.
func Next(previous, first, limit time.Duration) time.Duration {
	return max(Double(previous, limit), min(first, limit))
}
