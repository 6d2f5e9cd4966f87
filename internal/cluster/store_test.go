package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

func TestFullStoreIsInsufficientStorage(t *testing.T) {
	if code := host.StoreStatusCode(explainStoreError(consensus.Status{}, consensus.ErrFull, "k cannot be written", "")); code != http.StatusInsufficientStorage {
		t.Errorf("status %d", code)
	}
}

// A failed write is explained for operators, but still unwraps to the store's error, which decides
// the status code.
func TestStoreErrorNamesMissingVoters(t *testing.T) {
	voters := func(alive ...bool) consensus.Status {
		s := consensus.Status{Voters: len(alive), Needed: len(alive)/2 + 1}
		for n, on := range alive {
			s.Servers = append(s.Servers, consensus.Server{Name: fmt.Sprintf("lb%d", n+1), Voter: true, Alive: on})
			if on {
				s.Able++
			}
		}
		return s
	}
	full := voters(true, true, false)
	full.Servers[1].Failing, full.Able = true, 1
	none := fmt.Errorf("put config/head: %w", fmt.Errorf("%w: an election is in progress; try again", consensus.ErrNoLeader))
	for want, s := range map[string]consensus.Status{
		"x cannot be done: there is no quorum, 1 of 3 voters can write and 2 are needed; bring back lb2 or lb3, or":                            voters(true, false, false),
		"x cannot be done: there is no quorum, 1 of 2 voters can write and 2 are needed; bring back lb2; or later":                             voters(true, false),
		"x cannot be done: there is no quorum, 1 of 5 voters can write and 3 are needed; bring back 2 of lb2, lb3, lb4, lb5, or":               voters(true, false, false, false, false),
		"x cannot be done: there is no quorum, 1 of 3 voters can write and 2 are needed; bring back lb2 (its disk is not writable) or lb3, or": full,
		"x cannot be done: the cluster has no leader: an election is in progress; try again; or later":                                         voters(true, true, true),
	} {
		err := explainStoreError(s, none, "x cannot be done", "or later")
		if !strings.HasPrefix(err.Error(), want) || !strings.HasSuffix(err.Error(), "; or later") || strings.Contains(err.Error(), "config/head") || host.StoreStatusCode(err) != host.StoreStatusCode(none) {
			t.Errorf("got  %v (%d)\nwant %s", err, host.StoreStatusCode(err), want)
		}
	}
	if err := explainStoreError(voters(true), consensus.ErrConflict, "x cannot be done", ""); !errors.Is(err, consensus.ErrConflict) || err.Error() != consensus.ErrConflict.Error() {
		t.Errorf("a conflict is reported as %v", err)
	}
	if err := explainStoreError(voters(true), nil, "x cannot be done", ""); err != nil {
		t.Error(err)
	}
}

func TestRecoveryIsNotSuggestedToAPair(t *testing.T) {
	for voters, want := range map[int]bool{2: false, 3: true} {
		if text := noQuorumReason(&consensus.Status{Voters: voters, Able: 1, Needed: 2}); strings.Contains(text, "cluster recover") != want {
			t.Errorf("%d voters: %s", voters, text)
		}
	}
}
