package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// The forecast agrees with the state machines for each keyword that delays a takeover, or seems to.
func TestForecastOfDelayedTakeovers(t *testing.T) {
	with := func(lines string) string { return strings.Replace(one, "advert_int 1", lines, 1) }
	second := strings.NewReplacer("VI_1", "VI_2", "id 51", "id 52", ".100/", ".102/")
	group := func(lines string) string {
		return "vrrp_sync_group G {\n group {\n VI_1\n VI_2\n }\n}\n" + one + second.Replace(with(lines))
	}
	const delayed = "global_defs {\n vrrp_startup_delay 20\n}\n" // vrrp_delay_after_boot sets the same timer
	for _, c := range []struct {
		name, conf string
		uptime     time.Duration // of lb2 when the holder dies; 0 without a reboot
	}{
		{"nothing", one, 0},
		{"advert_int", with("advert_int 4"), 0},
		{"down_timer_adverts", with("down_timer_adverts 8"), 0},
		{"preempt_delay", with("preempt_delay 30"), 0},
		{"nopreempt", with("nopreempt"), 0},
		{"a group with a longer advert_int", group("advert_int 4"), 0},
		{"a group with more down_timer_adverts", group("down_timer_adverts 8"), 0},
		{"a startup delay that has passed", delayed + one, 0},
		{"the startup delay of the best backup", delayed + one, 5 * time.Second},
		{"a long startup delay, once its node votes", strings.Replace(delayed, "20", "70", 1) + one, 40 * time.Second},
		{"the startup delay of a slow group", delayed + group("advert_int 4"), 5 * time.Second},
	} {
		for _, setup := range []struct {
			policy string
			nodes  int
		}{{"", 2}, {"availability", 2}, {"availability", 3}, {"pair", 2}, {"quorum", 3}, {"quick", 3}} {
			t.Run(fmt.Sprint(c.name, "/", setup.policy, setup.nodes), func(t *testing.T) {
				s, err := New(nodes(t, setup.nodes, setup.policy, c.conf), Options{Seed: 3, Gateways: true})
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(s.Close)
				pass(t, s, 90*time.Second)
				if c.uptime > 0 {
					suffer(t, s, "lb2 dies for 1s")
					pass(t, s, time.Second+c.uptime)
				}
				want, died := s.predicted(s.nodes[0]), s.Now()
				suffer(t, s, "lb1 dies")
				var holders []string
				for len(holders) == 0 && s.Now()-died < time.Minute {
					pass(t, s, 5*time.Millisecond)
					holders = s.Holders(s.Addresses()[0])
				}
				// The forecast leaves out the latency of the network. It may be one advert too long, or more
				// for a sync group with a lease, which its fastest member may win.
				isLeasedGroup := strings.Contains(c.name, "group") && (setup.policy == "quorum" || setup.policy == "quick")
				const latency, maxExcess = 20, 4500
				took := (s.Now() - died).Milliseconds()
				isInTime := took >= want.AfterMS-latency && took <= want.WithinMS+latency && (isLeasedGroup || took >= want.WithinMS-maxExcess)
				if !slices.Equal(holders, []string{want.Successor}) || !isInTime {
					t.Errorf("%v took over after %d ms, but the forecast was %+v", holders, took, want)
				}
			})
		}
	}
}
