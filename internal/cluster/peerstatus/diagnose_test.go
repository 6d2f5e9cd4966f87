package peerstatus

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/lan/hostprobe"
)

// A probe that ends before MinSilence proves nothing, and the member would not count as gone.
func TestAShortDiagnosisCanStillProveSilence(t *testing.T) {
	for _, waited := range []time.Duration{0, 90 * time.Millisecond, time.Minute} {
		for _, rtt := range []time.Duration{0, 100 * time.Millisecond, time.Second} {
			got := shortDiagnosis(waited, rtt)
			if got <= hostprobe.MinSilence || got > fullDiagnosis || waited+got < hostprobe.ReplyTimeout {
				t.Errorf("after waiting %s with a round trip of %s, the probes get %s", waited, rtt, got)
			}
		}
	}
}
