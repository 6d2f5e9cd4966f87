package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// With long leases, a successor waits for the lease or its own timer, whichever ends later.
func TestLongLeasesWaitForTheTimerToo(t *testing.T) {
	for _, c := range []struct {
		advert, down, term int64
		status, explain    string
	}{
		{1000, 3600, 2500, "3.6 s", "takes over after 2.6 to 3.6 s"},
		{1000, 3600, 1000, "3.6 s", "takes over after 2.6 to 3.6 s"}, // another instance has a shorter interval
		{5000, 15600, 5000, "15.6 s", "takes over after 10.6 to 15.6 s"},
		{100, 360, 1000, "1.2 s", "takes over within 1.2 s"},
	} {
		in := three()
		holder, own := &in.Others[1].Instances[0], &in.Self.Instances[0]
		holder.Policy, holder.TermMS, holder.ByTimer = "quorum", c.term, true
		own.AdvertMS, own.DownMS = c.advert, c.down
		s := Assemble(in)
		var short, long strings.Builder
		s.Write(&short)
		if s.Explain(&long, &s.Instances[0]); !strings.Contains(short.String(), "Failover time: "+c.status) || !strings.Contains(long.String(), "lb2 "+c.explain) {
			t.Errorf("%+v:\n%s%s", c, short.String(), long.String())
		}
	}
}

func TestFailoverTimeAndItsReason(t *testing.T) {
	night := time.Date(2026, 1, 1, 2, 13, 0, 0, time.Local)
	for _, c := range []struct {
		term     int64
		reason   string
		pace     *status.Pace
		ordinary string
		want     string // in status; explain says the same of the successor
	}{
		{300, "", nil, "", "Failover time: 0.4 s"},
		{2000, "record", &status.Pace{AfterMS: 2400, Cause: &status.Standstill{At: night, MS: 1200}}, "", "Failover time: 2.4 s. lb1 stalled for 1.2 s on Thursday " + night.Format("2006-01-02 15:04 -0700") + ". To shorten it now, set failover_speed quick"},
		{2500, "record", &status.Pace{YoungS: 3 * 24 * 3600}, "", "Failover time: 3.0 s. It can drop to 0.4 s after 8 days of monitoring (3 d 0 h left). To shorten it now, set failover_speed quick"},
		{2500, "unscheduled", nil, "operation not permitted", "Failover time: 3.0 s. lb1 has no real-time scheduling (operation not permitted)"},
		{2500, "keepalived", nil, "", "Failover time: 3.0 s. A router of this instance is not a member of the cluster"},
		{2500, "vrrp", nil, "", "Failover time: 3.0 s. The configuration has failover_speed vrrp"},
		{2500, "vrrp by lb3", nil, "", "Failover time: 3.0 s. The configuration has failover_speed vrrp on lb3"},
		{2500, "record by lb3", nil, "", "Failover time: 3.0 s. The stall history of lb1 is unknown. To shorten it now, set failover_speed quick on all nodes (lb3 has auto"},
		{2500, "of a later release", nil, "", "Failover time: 3.0 s. of a later release"},
		{0, "", nil, "", ""},
	} {
		in := three()
		holder := &in.Others[1]
		holder.Instances[0].Policy, holder.Instances[0].TermMS = "quorum", c.term
		holder.Instances[0].Brake, holder.Instances[0].SlowedBy, _ = strings.Cut(c.reason, " by ")
		holder.Pace, holder.Ordinary = c.pace, c.ordinary
		s := Assemble(in)
		var short, long strings.Builder
		s.Write(&short)
		s.Explain(&long, &s.Instances[0])
		if got := strings.Join(strings.Fields(short.String()), " "); strings.Contains(got, "Failover time") != (c.want != "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: status says\n%s", c, short.String())
		}
		if rest, soon := strings.CutPrefix(c.want, "Failover time: "); soon && c.term < 2100 && !strings.Contains(long.String(), "If lb1 dies now: lb2 takes over within "+rest+".") {
			t.Errorf("%+v: explain says\n%s", c, long.String())
		}
	}
}

func TestSharedLeaseShowsItsTolerance(t *testing.T) {
	for term, isShown := range map[int64]bool{2500: true, 5000: false} {
		in := three()
		i := &in.Others[1].Instances[0]
		i.Policy, i.AdvertMS, i.TermMS, i.ByTimer = "quorum", 4000, term, true
		s := Assemble(in)
		var out strings.Builder
		s.Write(&out)
		if strings.Contains(strings.Join(strings.Fields(out.String()), " "), "tolerates a pause of only 2.1 s") != isShown {
			t.Errorf("with a lease of %d ms, status says\n%s", term, out.String())
		}
	}
}

func TestFailoverTimeWithCloudAddress(t *testing.T) {
	for _, c := range []struct {
		term                int64
		brake, slowedBy     string
		holder, otherSpeeds string // the configured speeds
		want                string
	}{
		{300, "", "", "quick", "quick", "0.4 s. Clients also wait for the provider to move the address"},
		{0, "", "", "quick", "quick", "With cloud_address, failover_speed quick needs fencing_policy quorum. Clients also wait"},
		{2500, "vrrp", "", "auto", "auto", "3.0 s. With cloud_address, failover_speed auto uses VRRP's timing, because a needless move costs the provider's time and all connections. To shorten it, set failover_speed 2."},
		{2500, "vrrp", "", "vrrp", "vrrp", "3.0 s. The configuration has failover_speed vrrp."},
		{2500, "vrrp", "lb2", "quick", "auto", "set failover_speed 2 on all nodes (lb2 has auto)"},
	} {
		in := three()
		holder, own := &in.Others[1].Instances[0], &in.Self.Instances[0]
		holder.TermMS = c.term
		holder.Brake = c.brake
		holder.SlowedBy = c.slowedBy
		holder.Routed, holder.CloudSpeed = true, c.holder
		own.Routed, own.CloudSpeed = true, c.otherSpeeds
		if c.term > 0 {
			holder.Policy = "quorum"
		}
		var text strings.Builder
		s := Assemble(in)
		s.Write(&text)
		if !strings.Contains(strings.Join(strings.Fields(text.String()), " "), c.want) {
			t.Errorf("%+v: status says\n%s", c, text.String())
		}
	}
}
