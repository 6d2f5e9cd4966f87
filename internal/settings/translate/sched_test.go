package translate

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
)

const session = "bfd_instance b {\n    neighbor_ip 10.0.0.2\n}\n"

// The process that runs BFD gets the BFD scheduling settings where they are stronger.
func TestBFDIsScheduledWithItsProcess(t *testing.T) {
	const asked = `global_defs {
    vrrp_priority -3
    vrrp_rt_priority 20
    vrrp_rlimit_rttime 5000000
    bfd_priority -7
    bfd_rt_priority 30
    bfd_rlimit_rtime 6000000
    bfd_no_swap
    bfd_cpu_affinity 0 1
}
`
	alone := config.Sched{Nice: -3, RTPriority: 20, RLimitRTTime: 5000000}
	both := config.Sched{Nice: -7, RTPriority: 30, RLimitRTTime: 6000000, NoSwap: true, CPUAffinity: []int{0, 1}}
	for text, want := range map[string]config.Sched{asked: alone, asked + session: both} {
		v, _ := VRRP(load(t, text), nil)
		got := config.Sched{Nice: v.Nice, RTPriority: v.RTPriority, RLimitRTTime: v.RTTimeMicros, NoSwap: v.NoSwap, CPUAffinity: v.CPUs}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s(-want +got):\n%s", text, diff)
		}
	}
}

func TestBothSpellingsOfTheLimits(t *testing.T) {
	for _, word := range []string{"rlimit_rttime", "rlimit_rtime"} {
		c := load(t, "global_defs {\n    vrrp_"+word+" 4000000\n    checker_"+word+" 5000000\n    bfd_"+word+" 6000000\n}\n"+session)
		v, _ := VRRP(c, nil)
		if k := Control(c, nil, "n"); v.RTTimeMicros != 6000000 || k.Checker.RLimitRTTime != 5000000 || c.Global.VRRP.RLimitRTTime != 4000000 {
			t.Errorf("%s: %d, %d, %d", word, v.RTTimeMicros, k.Checker.RLimitRTTime, c.Global.VRRP.RLimitRTTime)
		}
	}
}
