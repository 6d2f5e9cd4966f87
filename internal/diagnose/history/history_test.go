package history

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

var begin = time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC)

func at(second float64) time.Time { return begin.Add(time.Duration(second * float64(time.Second))) }

func takes(second float64, node string, reason reasoncode.Code, peer string) *Half {
	return &Half{
		Node: node, At: at(second), Instances: []string{"A", "B"}, From: ipc.Backup, To: ipc.Master, Reason: reason, Text: string(reason), Peer: peer, LagMS: 100,
	}
}

func releases(second float64, node string, reason reasoncode.Code, peer string) *Half {
	h := takes(second, node, reason, peer)
	h.From, h.To = ipc.Master, ipc.Backup
	return h
}

func (h *Half) signed(ms int64) *Half {
	h.SignMS = &ms
	return h
}

func TestMoves(t *testing.T) {
	linkDown := releases(10, "lb1", reasoncode.TrackerFailed, "")
	linkDown.Tracker = "link:eth0"
	first := takes(0, "lb1", reasoncode.AdvertTimeout, "")
	for name, c := range map[string]struct {
		halves []*Half
		now    Present
		want   string // after the first move: FROM>TO REASON BOUND
	}{
		"a handover": {
			halves: []*Half{releases(10, "lb1", reasoncode.Handover, ""), takes(10.01, "lb2", reasoncode.MasterResigned, "lb1").signed(10)},
			want:   "lb1>lb2 handover 110",
		},
		"the successor's clock is behind, and it has heard no advert": {
			halves: []*Half{takes(9.8, "lb2", reasoncode.MasterResigned, "lb1"), releases(10, "lb1", reasoncode.Handover, "")},
			want:   "lb1>lb2 handover 300",
		},
		"two quick moves in the wrong order": {
			halves: []*Half{
				releases(10, "lb1", reasoncode.Handover, ""), takes(9.9, "lb3", reasoncode.MasterResigned, "lb2").signed(1),
				takes(10, "lb2", reasoncode.MasterResigned, "lb1").signed(1), releases(10.05, "lb2", reasoncode.TrackerFailed, ""),
			},
			want: "lb1>lb2 handover 101, lb2>lb3 tracker_failed 101",
		},
		"a crash":                {halves: []*Half{takes(10, "lb2", reasoncode.HolderLeaseExpired, "lb1").signed(900)}, want: "lb1>lb2 holder_lease_expired 1000"},
		"a crash without a sign": {halves: []*Half{takes(10, "lb2", reasoncode.HolderLeaseExpired, "")}, want: "lb1>lb2 holder_lease_expired 0"},
		"a resignation waits for the link": {
			halves: []*Half{linkDown, takes(10.6, "lb2", reasoncode.MasterResigned, "lb1").signed(1)}, want: "lb1>lb2 tracker_failed 1100",
		},
		"a late release is no bound": {
			halves: []*Half{releases(10, "lb1", reasoncode.LeaseExpired, ""), takes(10.1, "lb2", reasoncode.MasterResigned, "lb1").signed(1)},
			want:   "lb1>lb2 lease_expired 0",
		},
		"a holder that was cut off stops much later": {
			halves: []*Half{takes(10, "lb2", reasoncode.AdvertTimeout, "lb1").signed(3000), releases(60, "lb1", reasoncode.Shutdown, "")},
			want:   "lb1>lb2 advert_timeout 3100",
		},
		"a holder that was cut off stays": {
			halves: []*Half{
				takes(10, "lb2", reasoncode.AdvertTimeout, "lb1"), releases(20, "lb2", reasoncode.HigherPriority, "lb1"), releases(30, "lb1", reasoncode.Shutdown, ""),
			},
			want: "lb1>lb2 advert_timeout 0, lb2>lb1 higher_priority 0, lb1> shutdown 0",
		},
		"a second holder vanishes": {
			halves: []*Half{takes(10, "lb2", reasoncode.AdvertTimeout, "lb1")}, now: Present{Node: "lb1", Since: at(0), AsOf: at(20)},
			want: "lb1>lb2 advert_timeout 0, lb2>lb1 unspecified 0",
		},
		"a status from before the takeover": {
			halves: []*Half{takes(10, "lb2", reasoncode.Preempted, "lb1")}, now: Present{Node: "lb1", Since: at(0), AsOf: at(11), Reachable: []string{"lb2"}},
			want: "lb1>lb2 preempted 0",
		},
		"an outage": {
			halves: []*Half{releases(10, "lb1", reasoncode.TrackerFailed, ""), takes(16, "lb1", reasoncode.AdvertTimeout, "")},
			want:   "lb1>lb1 tracker_failed 6100",
		},
		"a keepalived holds in between": {
			halves: []*Half{releases(10, "lb1", reasoncode.TrackerFailed, ""), takes(20, "lb1", reasoncode.MasterResigned, "10.0.0.9").signed(600)},
			want:   "lb1>10.0.0.9 tracker_failed 0, 10.0.0.9>lb1 master_resigned 700",
		},
		"a keepalived holds now": {
			halves: []*Half{releases(10, "lb1", reasoncode.TrackerFailed, "")}, now: Present{Node: "10.0.0.9", AsOf: at(20)},
			want: "lb1>10.0.0.9 tracker_failed 0",
		},
		"the successor does not know the holder's name": {
			halves: []*Half{takes(10, "lb2", reasoncode.AdvertTimeout, "10.0.0.1").signed(3000)}, want: "lb1>lb2 advert_timeout 3100",
		},
		"a takeover is on record twice": {halves: []*Half{takes(0.05, "lb1", reasoncode.AdvertTimeout, "")}},
		"a reload replaces the instance": {
			halves: []*Half{releases(10, "lb1", reasoncode.ReplacedOnReload, ""), takes(10, "lb1", reasoncode.ReplacedOnReload, "")},
		},
	} {
		var got []string
		for _, m := range Moves(Join(append([]*Half{first}, c.halves...), c.now), nil)[1:] {
			got = append(got, fmt.Sprintf("%s>%s %s %d", m.From, m.To, m.Reason, m.VacantMaxMS))
		}
		if text := strings.Join(got, ", "); text != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, text, c.want)
		}
	}
}

func TestFlapping(t *testing.T) {
	type cycle func(second float64, from, to string) []*Half
	resigns := func(reason reasoncode.Code) cycle {
		return func(second float64, from, to string) []*Half {
			return []*Half{releases(second, from, reason, ""), takes(second, to, reasoncode.MasterResigned, from)}
		}
	}
	yields := func(tracker string) cycle {
		return func(second float64, from, to string) []*Half {
			release := releases(second, from, reasoncode.HigherPriority, to)
			release.Tracker, release.Text = tracker, tracker
			return []*Half{takes(second, to, reasoncode.Preempted, from), release}
		}
	}
	stalls := func(second float64, from, to string) []*Half {
		return []*Half{takes(second, to, reasoncode.HolderLeaseExpired, from), releases(second+1, from, reasoncode.LeaseLost, "")}
	}
	drill := func(second float64, from, to string) []*Half {
		return append(stalls(second, from, to), &Half{Node: from, At: at(second - 1), Reason: reasoncode.Drill})
	}
	for name, c := range map[string]struct {
		cycle cycle
		times int
		every float64
		cause string // empty: no alarm
	}{
		"a check fails on each holder": {resigns(reasoncode.TrackerFailed), 4, 60, "(tracker_failed)"},
		"a check fails three times":    {resigns(reasoncode.TrackerFailed), 3, 60, ""},
		"a check fails every hour":     {resigns(reasoncode.TrackerFailed), 9, 3600, ""},
		"a check with a weight":        {yields("script:slow"), 4, 60, "(script:slow)"},
		"each holder stalls":           {stalls, 4, 60, "(lease_lost)"},
		"a stall counts once":          {stalls, 3, 60, ""},
		"preemptions":                  {yields(""), 9, 60, ""},
		"handovers":                    {resigns(reasoncode.Handover), 9, 60, ""},
		"stops":                        {resigns(reasoncode.Shutdown), 9, 60, ""},
		"drills":                       {drill, 9, 60, ""},
	} {
		nodes := []string{"lb1", "lb2", "lb3"}
		record := Record{Halves: []*Half{takes(0, "lb1", reasoncode.AdvertTimeout, "")}}
		for n := range c.times {
			record.Halves = append(record.Halves, c.cycle(float64(n+1)*c.every, nodes[n%3], nodes[(n+1)%3])...)
		}
		recent, now := record.Summarize(), at(float64(c.times)*c.every)
		switch got := recent.Flapping(now); {
		case c.cause == "" && len(got) == 0:
		case c.cause == "" || len(got) != 1:
			t.Errorf("%s: the alarms are %+v", name, got)
		case !strings.HasPrefix(got[0].Text, "A, B are flapping") || !strings.Contains(got[0].Text, c.cause):
			t.Errorf("%s: %s", name, got[0].Text)
		}
		if got := recent.Flapping(now.Add(flapWindow)); len(got) > 0 {
			t.Errorf("%s: the alarm does not end: %+v", name, got)
		}
	}
}
