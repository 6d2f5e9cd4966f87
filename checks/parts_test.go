package checks

import (
	"testing"
	"time"
)

func http(urls int) Config {
	return Config{
		ID: "h", Kind: HTTP, DelayLoop: 10 * time.Second, DelayBeforeRetry: 3 * time.Second, Retry: 1, Parts: urls,
	}
}

func TestOneURLIsCheckedPerDelayLoop(t *testing.T) {
	b := newBench(t, http(3))
	b.play("++++")
	b.want(`
		1.0 start 0
		11.1 start 1
		21.2 start 2
		21.3 up->up first after 0
		31.3 start 0`)
}

func TestFailingURLIsRetriedAndNotSkipped(t *testing.T) {
	b := newBench(t, http(2))
	b.play("+++---")
	b.want(`
		1.0 start 0
		11.1 start 1
		11.2 up->up first after 0
		21.2 start 0
		31.3 start 1
		31.4 failed 1/2 refused
		34.4 start 1
		34.5 failed 2/2 refused
		34.5 up->down after 2
		44.5 start 1`)
}

func TestRecoveryChecksAllURLs(t *testing.T) {
	b := newBench(t, http(2))
	b.play("-+++")
	b.want(`
		1.0 start 0
		1.1 failed 1/1 refused
		1.1 up->down first after 1
		11.1 start 0
		21.2 start 0
		31.3 start 1
		31.4 down->up after 0`)
}

func TestOneURLMustPassTwiceToRecover(t *testing.T) {
	b := newBench(t, http(1))
	b.play("+--++")
	b.want(`
		1.0 start 0
		1.1 up->up first after 0
		11.1 start 0
		11.2 failed 1/2 refused
		14.2 start 0
		14.3 failed 2/2 refused
		14.3 up->down after 2
		24.3 start 0
		34.4 start 0
		34.5 down->up after 0`)
}

func TestFailureDuringRecoveryWaitsForTheRetryDelay(t *testing.T) {
	b := newBench(t, http(2))
	b.play("-+-++")
	b.want(`
		1.0 start 0
		1.1 failed 1/1 refused
		1.1 up->down first after 1
		11.1 start 0
		21.2 start 0
		24.3 start 0
		34.4 start 1
		34.5 down->up after 0`)
}

// The change is quiet, but the code that tracks server state must still be notified.
func TestAlphaFailureOfHTTPIsQuiet(t *testing.T) {
	c := http(1)
	c.Alpha = true
	b := newBench(t, c)
	b.play("-++")
	b.want(`
		1.0 start 0
		1.1 failed 1/1 refused
		1.1 down->down first quiet after 1
		11.1 start 0
		21.2 start 0
		21.3 down->up after 0`)
}

func TestFastRecoveryChecksTheNextURLAtOnce(t *testing.T) {
	c := http(2)
	c.FastRecovery = true
	b := newBench(t, c)
	b.play("++--+++")
	b.want(`
		1.0 start 0
		1.1 start 1
		1.2 up->up first after 0
		11.2 start 0
		11.3 failed 1/2 refused
		14.3 start 0
		14.4 failed 2/2 refused
		14.4 up->down after 2
		24.4 start 0
		24.5 start 0
		24.6 start 1
		24.7 down->up after 0`)
}

// Here keepalived retries without any delay for as long as the check fails.
func TestFastRecoveryDoesNotSpin(t *testing.T) {
	c := http(2)
	c.FastRecovery = true
	b := newBench(t, c)
	b.play("-++-+++")
	b.want(`
		1.0 start 0
		1.1 failed 1/1 refused
		1.1 up->down first after 1
		11.1 start 0
		11.2 start 0
		11.3 start 1
		21.4 start 1
		21.5 start 0
		21.6 start 1
		21.7 down->up after 0`)
}
