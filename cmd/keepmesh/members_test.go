package main

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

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

func TestMembersAreWideOnlyInATerminal(t *testing.T) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	dir := fakeDaemon(t, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(status.Status{Members: []status.Member{{Name: "lb1"}}, Quorum: status.Quorum{Leader: "lb1"}})
	})
	for out, wantsWide := range map[io.Writer]bool{terminal: true, io.Discard: false} {
		var notes strings.Builder // only the wide form names the leader
		root := rootCommand()
		root.SetOut(out)
		root.SetErr(&notes)
		root.SetArgs([]string{"cluster", "members", "--run-dir", dir})
		if err := root.Execute(); err != nil || strings.Contains(notes.String(), "Leader") != wantsWide {
			t.Errorf("%T: %v, with the notes %q", out, err, &notes)
		}
	}
}
