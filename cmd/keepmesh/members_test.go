package main

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestMembersHaveVersionsOnlyInTheWideForm(t *testing.T) {
	members := []status.Member{{Name: "lb1", Addr: "10.0.0.1:7946", Role: "voter", Status: "alive", Release: "1.2", Capability: 5, ConfigVersion: 7}}
	for wide, want := range map[bool]string{false: "lb1 10.0.0.1:7946 voter alive", true: "NAME ADDRESS ROLE STATUS VERSION CAPABILITY CONFIG lb1 10.0.0.1:7946 voter alive 1.2 5 7"} {
		var out strings.Builder
		writeMembers(&out, members, wide)
		if got := strings.Join(strings.Fields(out.String()), " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
