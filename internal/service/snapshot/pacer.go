package snapshot

import "time"

// A snapshot costs both processes time in proportion to the number of instances. If each change of
// an instance caused one, a failover of many would cost the square of their number.
const (
	gapPerInstance = time.Millisecond
	maxGap         = time.Second
)

// Pacer limits how often snapshots are requested that no caller waits for. The zero value is ready
// for use. It is not safe for concurrent use.
type Pacer struct {
	next time.Time // when the latest request is due, which may be in the future
}

// Schedule returns how long to wait before the request. It returns false if a request is already
// scheduled, which will show the change too.
func (p *Pacer) Schedule(now time.Time, instances int) (wait time.Duration, ok bool) {
	if p.next.After(now) {
		return 0, false
	}
	wait = max(p.next.Add(min(time.Duration(instances)*gapPerInstance, maxGap)).Sub(now), 0)
	p.next = now.Add(wait)
	return wait, true
}
