package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// recordOf returns a record with one half for each event. Every state change counts as a half.
func recordOf(log []events.Event) *history.Record {
	var out history.Record
	changed := map[string]time.Time{}
	for _, e := range log {
		h := &history.Half{Node: e.Node, At: e.At, From: e.From, To: e.To, Reason: e.Reason, Text: e.Text, SilenceMS: e.SilenceMS, Peer: e.Predecessor}
		if h.Peer == "" && e.Peer.IsValid() {
			h.Peer = e.Peer.String()
		}
		if e.Kind == reasoncode.KindState {
			h.Instances = []string{e.Instance}
			if since, ok := changed[e.Node]; ok {
				h.BackupMS = e.At.Sub(since).Milliseconds()
			}
			changed[e.Node] = e.At
		}
		out.Halves = append(out.Halves, h)
	}
	return &out
}

// A timeline has three states: held by a node, held by nobody, and unknown, which is a gap.
// The events are written as release 4c10602d stored them.
func TestTimelineOfHolders(t *testing.T) {
	begin := now.Add(-time.Minute) // event times are in seconds since then
	for name, c := range map[string]struct {
		history string // "SECOND NODE TEXT"
		owner   string // now; empty: nobody, "?": not known
		since   float64
		quorum  bool
		want    string
	}{
		"a young cluster": {"30 lb2 INIT -> BACKUP: startup\n30 lb1 INIT -> BACKUP: startup\n33 lb1 BACKUP -> MASTER: no advert heard for 3.2s", "lb1", 33, false,
			"lb1 33-60"},
		"no events": {"", "lb1", 12, false, "lb1 12-60"},
		"a holder from before": {"20 lb1 MASTER -> BACKUP: 10.0.0.2 has priority 200, ours is 100\n20.1 lb2 BACKUP -> MASTER: priority 200 is above 100 (after lb1)", "lb2", 20.1, false,
			"lb1 0-20, lb2 20.1-60"},
		"a holder that died": {"5 lb1 BACKUP -> MASTER: no answer\n30 lb2 BACKUP -> MASTER: no advert heard for 3.5s (after lb1)", "lb2", 30, false,
			"lb1 5-26.5, nobody 26.5-30, lb2 30-60"},
		"a holder whose last advert is named": {"5 lb1 BACKUP -> MASTER: x\n30 lb2 BACKUP -> MASTER: no advert from 10.0.0.1 for 3.5s (after lb1)", "lb2", 30, false,
			"lb1 5-26.5, nobody 26.5-30, lb2 30-60"},
		"a holder that did not reply": {"5 lb1 BACKUP -> MASTER: x\n30 lb2 BACKUP -> MASTER: no answer from the holder (after lb1)", "lb2", 30, false,
			"lb1 5-26, lb2 30-60"},
		"a holder that did not reply and has no events": {"2 lb2 INIT -> BACKUP: startup\n30 lb2 BACKUP -> MASTER: no answer from the holder (after lb1)", "lb2", 30, false,
			"lb1 2-26, lb2 30-60"},
		"a holder that was cut off and kept holding": {"5 lb1 BACKUP -> MASTER: x\n30 lb2 BACKUP -> MASTER: no advert from 10.0.0.1 for 3.5s (after lb1)\n40 lb2 MASTER -> BACKUP: x", "lb1", 5, false,
			"lb1 5-26.5, nobody 26.5-30, lb2 30-40, lb1 40-60"},
		"an isolated holder, without events of other nodes": {"5 lb1 BACKUP -> MASTER: x\n!33 lb1 lb1 is alone on eth0 and in the mesh: nobody heard for 3s", "lb1", 5, false, "lb1 5-30"},
		"an isolated holder that reconnects": {"5 lb1 BACKUP -> MASTER: x\n!33 lb1 lb1 is alone on eth0 and in the mesh: nobody heard for 3s\n!40 lb1 lb1 is not alone any more", "lb1", 5, false,
			"lb1 5-30, lb1 40-60"},
		"another one held meanwhile": {"5 lb1 BACKUP -> MASTER: x\n30 lb2 BACKUP -> MASTER: no advert heard for 3s (after lb1)\n!33 lb1 lb1 is alone on eth0 and in the mesh: nobody heard for 3s" +
			"\n40 lb2 MASTER -> BACKUP: x\n!41 lb1 lb1 is not alone any more", "lb1", 5, false, "lb1 5-27, nobody 27-30, lb2 30-40, lb1 40-60"},
		"a holder that has released since the status": {"5 lb1 BACKUP -> MASTER: x\n59 lb1 MASTER -> BACKUP: x", "lb1", 5, false, "lb1 5-59"},
		"an isolated holder that has released since the status": {"5 lb1 BACKUP -> MASTER: x\n!33 lb1 lb1 is alone on eth0 and in the mesh: nobody heard for 3s" +
			"\n59 lb1 MASTER -> BACKUP: x", "lb1", 5, false, "lb1 5-30"},
		"a holder that has taken over again since its events": {"5 lb1 BACKUP -> MASTER: x\n50 lb1 MASTER -> BACKUP: x", "lb1", 59, false, "lb1 5-50, lb1 59-60"},
		"a takeover after the status, without its predecessor's release": {"5 lb2 BACKUP -> MASTER: x\n60.5 lb1 BACKUP -> MASTER: a majority (nobody heard for 57s)", "lb2", 5, true,
			"lb2 5-60"},
		"an interim holder whose release is missing": {"5 lb1 BACKUP -> MASTER: x\n30 lb2 BACKUP -> MASTER: no advert heard for 3s (after lb1)", "lb1", 5, false,
			"lb1 5-27, nobody 27-30, lb2 30-60"},
		"this node is cut off": {"5 lb1 BACKUP -> MASTER: x", "lb1?", 5, false, "lb1 5-50"},
		"a dead holder without events": {"2 lb2 INIT -> BACKUP: startup\n30 lb2 BACKUP -> MASTER: no advert heard for 3.5s (after lb1)", "lb2", 30, false,
			"lb1 2-26.5, nobody 26.5-30, lb2 30-60"},
		"a dead holder without events, under quorum": {"2 lb2 INIT -> BACKUP: startup\n30 lb2 BACKUP -> MASTER: no advert heard for 3.5s (after lb1)", "lb2", 30, true,
			"nobody 26.5-30, lb2 30-60"},
		"an outage": {"5 lb2 BACKUP -> MASTER: x (after lb1)\n10 lb2 MASTER -> BACKUP: x\n10.1 lb1 BACKUP -> MASTER: x (after lb2)\n20 lb1 MASTER -> BACKUP: no majority\n41 lb1 BACKUP -> MASTER: a majority (nobody heard for 21s)", "lb1", 41, true,
			"lb2 5-10, lb1 10.1-20, nobody 20-41, lb1 41-60"},
		"a holder that was started again": {"5 lb1 BACKUP -> MASTER: x\n!24 lb2 lb1 is suspect\n40 lb1 INIT -> BACKUP: startup\n43 lb1 BACKUP -> MASTER: no advert heard for 3.2s", "lb1", 43, false,
			"nobody 40-43, lb1 43-60"},
		"nobody now":         {"5 lb1 BACKUP -> MASTER: x\n50 lb1 MASTER -> FAULT: link:eth0 is down", "", 0, false, "lb1 5-50, nobody 50-60"},
		"nobody knows":       {"5 lb1 BACKUP -> MASTER: x\n50 lb1 MASTER -> FAULT: link:eth0 is down", "?", 0, false, "lb1 5-50"},
		"a keepalived holds": {"5 lb1 BACKUP -> MASTER: x\n40 lb1 MASTER -> BACKUP: 10.0.0.9 has priority 250, ours is 200", "10.0.0.9", 0, false, "lb1 5-40, 10.0.0.9 40-60"},
		"a keepalived has held": {"5 lb1 BACKUP -> MASTER: x\n20 lb1 MASTER -> BACKUP: 10.0.0.9 has priority 250, ours is 200\n40 lb1 BACKUP -> MASTER: 10.0.0.9 resigned", "lb1", 40, false,
			"lb1 5-20, 10.0.0.9 20-40, lb1 40-60"},
		"a keepalived has died": {"5 lb1 BACKUP -> MASTER: x\n20 lb1 MASTER -> BACKUP: 10.0.0.9 has priority 250, ours is 200\n40 lb1 BACKUP -> MASTER: no advert from 10.0.0.9 for 3.5s", "lb1", 40, false,
			"lb1 5-20, 10.0.0.9 20-36.5, nobody 36.5-40, lb1 40-60"},
		"before the window": {"-20 lb1 BACKUP -> MASTER: x\n30 lb1 MASTER -> BACKUP: x\n30 lb2 BACKUP -> MASTER: x (after lb1)", "lb2", 30, false, "lb1 0-30, lb2 30-60"},
	} {
		var log []events.Event
		for line := range strings.Lines(c.history) {
			var at float64
			var node string
			kind, instance := "state", "VI_1"
			if rest, mesh := strings.CutPrefix(line, "!"); mesh {
				line, kind, instance = rest, "mesh", ""
			}
			if _, err := fmt.Sscan(line, &at, &node); err != nil {
				t.Fatal(err)
			}
			_, text, _ := strings.Cut(strings.TrimSpace(line), node+" ")
			e := events.Event{At: begin.Add(time.Duration(at * float64(time.Second))), Node: node, Kind: kind, Instance: instance, Text: text}
			e.FillLegacy()
			log = append(log, e)
		}
		i := status.Instance{Name: "VI_1", DownMS: 3000, Held: status.ByOne, Owner: c.owner, OwnerSince: begin.Add(time.Duration(c.since * float64(time.Second)))}
		switch c.owner {
		case "":
			i.Held = status.ByNobody
		case "?":
			i.Held, i.Owner = status.ByUnknown, ""
		case "10.0.0.9":
			i.Owner, i.Master = "", c.owner
		case "lb1?":
			i.Owner, i.Doubt, i.Peers = "lb1", "nobody answers it", []status.Peer{{Node: "lb2", AsOf: begin.Add(50 * time.Second)}}
		}
		if c.quorum {
			i.Fencing.Policy = "quorum"
		}
		var got []string
		for _, x := range Courses(&status.Status{Node: "lb2", AsOf: now, Instances: []status.Instance{i}}, begin, recordOf(log))[0].Stretches {
			who := x.Node
			if who == "" {
				who = "nobody"
			}
			got = append(got, fmt.Sprintf("%s %g-%g", who, x.From.Sub(begin).Seconds(), x.To.Sub(begin).Seconds()))
		}
		if text := strings.Join(got, ", "); text != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, text, c.want)
		}
	}
}

// The timeline reads the fields of events and does not depend on their text.
func TestTimelineReadsFieldsNotText(t *testing.T) {
	begin := now.Add(-time.Minute)
	at := func(second int, node string, e events.Event) events.Event {
		e.At, e.Node, e.Text = begin.Add(time.Duration(second)*time.Second), node, "reworded"
		return e
	}
	takeover := func(cause ipc.Cause, predecessor string) events.Event {
		return events.StateChange(&ipc.State{Kind: ipc.Instance, Name: "VI_1", From: ipc.Backup, To: ipc.Master, Cause: cause}, predecessor, 0)
	}
	log := []events.Event{
		at(5, "lb1", takeover(ipc.Cause{Code: reasoncode.AdvertTimeout, SilenceMS: 3000}, "")),
		at(13, "lb1", events.Isolated("lb1", "eth0", 3*time.Second)),
		at(15, "lb1", events.Reconnected("lb1")),
		at(30, "lb2", takeover(ipc.Cause{Code: reasoncode.AdvertTimeout, SilenceMS: 3000}, "lb1")),
		at(40, "lb1", events.MemberChange(reasoncode.MemberDead, "lb2")),
		at(45, "lb2", events.StateChange(&ipc.State{Kind: ipc.Instance, Name: "VI_1", From: ipc.Init, To: ipc.Backup}, "", 0)),
		at(46, "lb2", takeover(ipc.Cause{Code: reasoncode.Preempted}, "")),
		at(55, "lb1", takeover(ipc.Cause{Code: reasoncode.HolderUnreachable}, "lb2")),
	}
	s := status.Status{AsOf: now, Instances: []status.Instance{{Name: "VI_1", DownMS: 3000, Held: status.ByOne, Owner: "lb1"}}}
	var got []string
	for _, x := range Courses(&s, begin, recordOf(log))[0].Stretches {
		got = append(got, fmt.Sprintf("%s %g-%g", x.Node, x.From.Sub(begin).Seconds(), x.To.Sub(begin).Seconds()))
	}
	want := []string{"lb1 5-10", "lb1 15-27", " 27-30", "lb2 46-51", "lb1 55-60"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A dead holder's events are unavailable, so its stretch comes from its last gossip.
func TestTimelineKeepsADeadHolder(t *testing.T) {
	begin := now.Add(-time.Minute)
	at := func(second int) time.Time { return begin.Add(time.Duration(second) * time.Second) }
	for successor, want := range map[bool]string{true: "lb1 5-30, lb2 30-60", false: "lb1 5-28"} {
		dead := node("lb1", "1", false, inst("MASTER", 150, "10.0.0.1"))
		dead.AsOf, dead.Instances[0].Since = at(6), at(5)
		own := inst(phrase.Either(successor, "MASTER", "BACKUP"), 100, "10.0.0.2")
		own.Since, own.Heard = at(30), []ipc.Heard{{Wire: "lan", Source: "10.0.0.1", Priority: 150, AgeMS: 32_000}}
		in := three()
		in.Self, in.Others = node("lb2", "2", true, own), []status.Node{dead}
		in.Self.AsOf = now
		s := Assemble(in)
		s.Instances[0].Fencing.Policy = "quorum"
		var log []events.Event
		if successor {
			log = append(log, events.Event{At: at(30), Node: "lb2", Kind: reasoncode.KindState, Instance: own.Name, From: ipc.Backup, To: ipc.Master, Predecessor: "lb1"})
		}
		var got []string
		for _, x := range Courses(&s, begin, recordOf(log))[0].Stretches {
			got = append(got, fmt.Sprintf("%s %v-%v", x.Node, x.From.Sub(begin).Seconds(), x.To.Sub(begin).Seconds()))
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("successor %v: got %q, want %s", successor, got, want)
		}
	}
}

// A holder that was cut off and has the address again does not know who held it in between.
func TestTimelineClaimsNoOutageBehindAPartition(t *testing.T) {
	begin := now.Add(-time.Minute)
	change := func(second int, from, to ipc.RouterState, reason reasoncode.Code) events.Event {
		at := begin.Add(time.Duration(second) * time.Second)
		return events.Event{At: at, Node: "lb1", Kind: reasoncode.KindState, Instance: "VI_1", From: from, To: to, Reason: reason}
	}
	for name, c := range map[string]struct {
		released    reasoncode.Code
		peerReplies bool
		wantOutage  bool
	}{
		"its lease expired, and the peer is silent":  {released: reasoncode.LeaseExpired},
		"its lease was lost, and the peer is silent": {released: reasoncode.LeaseLost},
		"the peer has sent its events":               {released: reasoncode.LeaseExpired, peerReplies: true, wantOutage: true},
		"it was not cut off":                         {released: reasoncode.TrackerFailed, wantOutage: true},
	} {
		log := []events.Event{
			change(5, ipc.Backup, ipc.Master, reasoncode.HolderReleased),
			change(20, ipc.Master, ipc.Backup, c.released),
			change(40, ipc.Backup, ipc.Master, reasoncode.HolderReleased),
		}
		i := status.Instance{Name: "VI_1", Held: status.ByOne, Owner: "lb1", Peers: []status.Peer{{Node: "lb2", Live: c.peerReplies}}}
		stretches := Courses(&status.Status{AsOf: now, Instances: []status.Instance{i}}, begin, recordOf(log))[0].Stretches
		if hasOutage := slices.ContainsFunc(stretches, func(x status.Stretch) bool { return x.Node == "" }); hasOutage != c.wantOutage {
			t.Errorf("%s: got %+v, want an outage: %v", name, stretches, c.wantOutage)
		}
	}
}
