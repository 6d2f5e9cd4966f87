package balance

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestWhenAVirtualServerIsAnOutage(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	dead := status.RealServer{Address: "a", Since: at(20), Reason: "refused", Checks: []status.Check{{State: status.HealthDown}}}
	unchecked := status.RealServer{Address: "b", Since: at(1), Checks: []status.Check{{State: status.HealthDown, IsAssumed: true}}}
	sharded := status.RealServer{Address: "c", Since: at(20), Checks: []status.Check{{State: status.HealthElsewhere, IsAssumed: true, Shared: &status.SharedCheck{State: status.HealthDown}}}}
	drained := func(since int64, isAlive bool, changed int64) status.RealServer {
		return status.RealServer{Address: "d", Alive: isAlive, Since: at(changed), Drain: &status.Drain{Since: at(since)}, Checks: dead.Checks}
	}
	held := func(servers ...status.RealServer) status.VirtualServer {
		return status.VirtualServer{Name: "V", Held: true, RealServers: servers}
	}
	withSorry, onBackup := held(dead), held(dead)
	withSorry.Sorry, onBackup.Held = &status.SorryServer{}, false
	const note = "real server a of V is down (refused)"
	for name, c := range map[string]struct {
		virtual  status.VirtualServer
		isOutage bool
		notes    string
	}{
		"dead":                      {held(dead), true, note},
		"dead for other nodes":      {held(sharded), true, "real server c of V is down (its checks fail on other nodes)"},
		"on a backup":               {onBackup, false, note},
		"with a sorry server":       {withSorry, false, note},
		"before a first check":      {held(dead, unchecked), false, note},
		"died after a drain":        {held(dead, drained(10, true, 1)), true, note},
		"forced drain":              {held(dead, drained(30, true, 1)), false, note},
		"forced drain, then a stop": {held(dead, drained(30, false, 40)), false, note},
		"drain of a dead server":    {held(dead, drained(30, false, 25)), true, note},
		"all drained":               {held(drained(10, false, 20)), false, ""},
	} {
		var notes []string
		for _, a := range deadServerNotes([]status.VirtualServer{c.virtual}) {
			notes = append(notes, a.Text)
		}
		if got := isOutage(&c.virtual); got != c.isOutage || strings.Join(notes, "\n") != c.notes {
			t.Errorf("%s: outage %v, with the notes %q", name, got, notes)
		}
	}
}

func TestNodesCompareServicesAndNotNames(t *testing.T) {
	const real = "real_server 10.2.0.1 80 {\n}\n}\n"
	const conf = "vrrp_instance VI {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {\n10.0.0.1\n10.0.0.2\n}\n}\n" +
		"virtual_server_group G {\n10.0.0.1-3 80\n}\nvirtual_server group G {\nprotocol TCP\n" + real +
		"virtual_server 10.9.9.9 80 {\nprotocol TCP\n" + real + "virtual_server fwmark 7 {\n" + real
	for _, globals := range []string{"", "global_defs {\nnftables_ipvs\n}\n"} {
		r := newRig(t)
		plan, err := r.Prepare(Setup{Model: r.read(globals + conf)})
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(plan.Balanced()); got != "map[VI:map[fwmark 7:FWM 7 tcp 10.0.0.1:80:[G]:0 tcp 10.0.0.2:80:[G]:0]]" {
			t.Errorf("with %q: %s", globals, got)
		}
	}
}

func TestTheEndOfADrainIsRemembered(t *testing.T) {
	r, s := newRig(t), newServer(t)
	r.load(service(s.checked()))
	began := time.Now()
	if _, err := r.Drain(s.addr, "", 0); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Undrain(s.addr, ""); err != nil {
		t.Fatal(err)
	}
	if got := r.status().RealServers[0].Undrained; got.Before(began) {
		t.Errorf("the drain ended at %v", got)
	}
}

func TestAVirtualServerThatWasNeverUpHasAnAge(t *testing.T) {
	r, s := newRig(t), newServer(t)
	s.end()
	began := time.Now().Add(-time.Second)
	r.load(service("alpha", s.checked()))
	if v := r.status(); v.State != status.HealthDown || v.Since.Before(began) {
		t.Errorf("it is %s since %v", v.State, v.Since)
	}
}
