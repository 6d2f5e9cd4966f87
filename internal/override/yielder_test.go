package override

import (
	"testing"
	"time"
)

func TestAHolderYieldsOnlyOnLastingEvidence(t *testing.T) {
	// Each letter is one second: the node is a Backup or the Holder, the holder has No quorum, or there is no reason (-).
	for seconds, want := range map[string]string{
		"BHH":        "yyy",
		"HHHHHHN":    ".....yy",
		"HHH-HHHHHH": ".........y",
		"NNNNHHHHH":  "........y",
		"HHB-":       "..y.",
	} {
		var y Yielder
		got := []byte(seconds)
		for second, state := range seconds {
			self := Node{Instances: []Instance{{Name: "in", IsMaster: state != 'B'}}}
			reasons := map[string]string{"in": "this node lacks out"}
			if state == '-' {
				reasons = nil
			}
			got[second] = '.'
			if y.Step(time.Duration(second)*time.Second, &self, reasons, state != 'N')["in"] != "" {
				got[second] = 'y'
			}
		}
		if string(got) != want {
			t.Errorf("%s yields at %s, want %s", seconds, got, want)
		}
	}
}
