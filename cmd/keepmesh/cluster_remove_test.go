package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestRemoveReportsItsWaitAndTheStandby(t *testing.T) {
	for _, isChanging := range []bool{false, true} {
		dir := fakeDaemon(t, grantingTurns(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				_ = json.NewEncoder(w).Encode(client.Removed{Node: "lb2", Before: 1, Standby: "lb4", Recorded: true})
				return
			}
			_ = json.NewEncoder(w).Encode(status.Status{
				Quorum:  status.Quorum{Voters: 1, Alive: 1, VotersChanging: isChanging},
				Voters:  []status.Voter{{Node: "lb2"}},
				Members: []status.Member{{Name: "lb2", UUID: "2", Status: status.MemberAlive}},
			})
		}))
		var stdout, stderr strings.Builder
		cmd := removeCommand()
		runDirFlag(cmd)
		cmd.SetOut(&stdout)
		cmd.SetErr(&stderr)
		cmd.SetArgs([]string{"lb2", "--run-dir", dir})
		if err := cmd.ExecuteContext(t.Context()); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(stderr.String(), "waiting up to 30 s") != isChanging {
			t.Errorf("the voters are changing: %t; got %q", isChanging, stderr.String())
		}
		if want := "cannot tolerate a failure until lb4 votes, in about 8 s"; !strings.Contains(stdout.String(), want) {
			t.Errorf("got %q, want %q", stdout.String(), want)
		}
	}
}
