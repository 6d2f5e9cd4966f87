package push

import (
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestRefusedFileHasNoWarningsAboutKeepalived(t *testing.T) {
	problems := []config.Problem{{Severity: config.Error, Message: "unknown"}, {Severity: config.Warning, Follows: true}}
	if got := compareProblems(nil, problems); len(got) != 1 || !got[0].Refuses {
		t.Errorf("a new error: got %+v, want only the error", got)
	}
	if got := compareProblems(problems[:1], problems); len(got) != 2 {
		t.Errorf("a known error refuses nothing: got %+v, want both", got)
	}
}
