package leave

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// holderWith returns the status of the holder lb1, whose only peer is in the given state.
func holderWith(peerState string, hasMajority bool) *status.Status {
	peer := status.Peer{Node: "lb2", State: peerState, Live: true}
	i := status.Instance{Name: "VI_1", Held: status.ByOne, Owner: "lb1", State: "MASTER", Place: 1, Peers: []status.Peer{peer}}
	return &status.Status{Node: "lb1", Instances: []status.Instance{i}, Quorum: status.Quorum{Have: hasMajority, Voters: 2}}
}

func TestDecide(t *testing.T) {
	memberWith := func(s *status.Status) Facts { return Facts{Name: "lb1", Status: s, HasMeshFile: true, IsMember: true} }
	for name, c := range map[string]struct {
		facts   Facts
		refusal string // without force
		action  Action
		removal Removal
	}{
		"a healthy backup": {memberWith(holderWith("BACKUP", true)), "", Retire, ByItself},
		"no successor":     {memberWith(holderWith("FAULT", true)), "no other node", Retire, ByItself},
		"no majority":      {memberWith(holderWith("BACKUP", false)), "cannot reach a majority", Retire, ByOperator},
		"no daemon":        {memberWith(nil), "is not running", Retire, ByOperator},

		"a removed node":              {Facts{HasMeshFile: true}, "", Retire, NoRemoval},
		"the last member":             {Facts{HasMeshFile: true, IsMember: true, WasSoleMember: true}, "", ContinueAlone, NoRemoval},
		"an idle last member":         {Facts{HasMeshFile: true, IsMember: true, WasSoleMember: true, Export: Export{IsIdle: true}}, "", Retire, NoRemoval},
		"a copy of the last member":   {Facts{HasMeshFile: true, IsCopy: true, WasSoleMember: true}, "", Retire, NoRemoval},
		"it has continued alone":      {Facts{HasOwnFile: true, OwnFileCompetes: true}, "", Finish, NoRemoval},
		"it has only other addresses": {Facts{HasDeparted: true, HasOwnFile: true}, "", Finish, NoRemoval},
		"it competes again":           {Facts{HasDeparted: true, HasOwnFile: true, OwnFileCompetes: true, OwnFileSharesAddress: true}, "", Retire, NoRemoval},
	} {
		if _, err := Decide(&c.facts, false); (err != nil) != (c.refusal != "") || (err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
		if p, err := Decide(&c.facts, true); err != nil || p.Action != c.action || p.Removal != c.removal {
			t.Errorf("%s, forced: got %+v and %v", name, p, err)
		}
	}
}

func TestRepeatedLeave(t *testing.T) {
	served, other := instance("51", "10.0.0.100", ""), instance("52", "10.0.0.200", "")
	retire := func(h *Host) { must(t, h.Retire(io.Discard, false)) }
	continueAlone := func(h *Host) {
		must(t, h.SetMeshFileAside(io.Discard))
		must(t, h.SetStateAside(io.Discard))
	}
	for name, c := range map[string]struct {
		leave func(*Host)
		file  string // keepalived.conf afterwards
		want  Action
	}{
		"no file":                 {retire, "", Finish},
		"only other addresses":    {retire, other, Finish},
		"only the same VRID":      {retire, instance("51", "10.9.0.100", ""), Finish},
		"only the same address":   {retire, instance("52", "10.0.0.100", ""), Retire},
		"the cluster's addresses": {retire, served, Retire},
		"the last member":         {continueAlone, served, Finish},
	} {
		g := member(t, served, served)
		c.leave(find(t, g))
		must(t, os.WriteFile(g.OwnFile, []byte(c.file), 0o600))
		f, err := find(t, g).Facts("member", nil)
		must(t, err)
		if p, err := Decide(&f, false); err != nil || p.Action != c.want {
			t.Errorf("%s: got %+v and %v", name, p, err)
		}
	}
}

// The daemon records its admission on disk a moment after `cluster join` has returned.
func TestLeaveRightAfterAJoin(t *testing.T) {
	g := member(t, "", "")
	for hasMajority, want := range map[bool]Removal{true: ByItself, false: NoRemoval} {
		f, err := find(t, g).Facts("lb4", &status.Status{Node: "lb4", Quorum: status.Quorum{Have: hasMajority, Voters: 3}})
		must(t, err)
		if p, err := Decide(&f, false); err != nil || p.Removal != want {
			t.Errorf("hasMajority is %t: got %+v and %v", hasMajority, p, err)
		}
	}
}
