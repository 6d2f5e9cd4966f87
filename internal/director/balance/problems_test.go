package balance

import (
	"errors"
	"strings"
	"testing"
)

// troubled waits until count troubles are reported and the last one contains says.
func (r *rig) troubled(count int, says string) {
	r.t.Helper()
	r.eventually(says, func() bool {
		list := r.heard(&r.wrong)
		return len(list) == count && (count == 0 || strings.Contains(list[count-1], says))
	}, func() any { return r.heard(&r.wrong) })
}

// A problem that affects clients is reported for exactly as long as it lasts.
func TestProblemsLastAsLongAsTheirCause(t *testing.T) {
	r, one := newRig(t), newServer(t)
	r.load(service(one.checked()))
	one.end()
	r.troubled(1, "[10.0.0.1]:tcp:80 is down")
	r.kernel.without(errors.New("no such family"))
	r.troubled(2, "[10.0.0.1]:tcp:80 is down")
	one.begin()
	r.troubled(1, "no such family")
	r.kernel.without(nil)
	r.troubled(0, "")
	one.end()
	r.troubled(1, "is down")
	r.load("") // the server is no longer configured
	r.troubled(0, "")
	r.kernel.without(errors.New("no such family"))
	r.load(service(one.checked()))
	r.troubled(2, "is down")
	r.load("") // and IPVS is no longer needed
	r.troubled(0, "")
}
