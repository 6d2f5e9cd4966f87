package guest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Steps of the wall clock move no address, however long a backup has slept through its master's
// adverts, whose timestamps use that clock. The backup still takes over when the master dies. The
// test is not parallel, because all tests share the clock.
func TestClockStepsMoveNoAddress(t *testing.T) {
	const address = "10.7.0.10"
	f := newFarm(t)
	conf := func(priority int) string {
		return fmt.Sprintf(`vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority %d
    version 3
    advert_int 0.1
    virtual_ipaddress {
        %s/24
    }
}
`, priority, address)
	}
	a := f.host(machine{name: "n1", ports: []string{outside + " 10.1.0.1/24"}})
	b := f.host(machine{name: "n2", ports: []string{outside + " 10.1.0.2/24"}})
	f.start(keepmesh, a, conf(200))
	f.holder(address, a, b)
	second := f.start(keepmesh, b, conf(100))
	f.becomesBackup(second)
	time.Sleep(3 * time.Second) // by then it sleeps through adverts
	for _, by := range []time.Duration{
		time.Hour, -2 * time.Hour, time.Hour, 300 * time.Millisecond, -300 * time.Millisecond, 50 * time.Millisecond, -50 * time.Millisecond,
	} {
		stepClock(t, by)
		time.Sleep(time.Second)
	}
	if out := second.Output(); strings.Contains(out, "Entering MASTER STATE") {
		t.Errorf("the backup took over:\n%s", out)
	}
	if err := a.Kill(); err != nil {
		t.Fatal(err)
	}
	f.holder(address, b, a)
}

func stepClock(t *testing.T, by time.Duration) {
	t.Helper()
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_REALTIME, &now); err != nil {
		t.Fatal(err)
	}
	next := unix.NsecToTimespec(now.Nano() + by.Nanoseconds())
	if err := unix.ClockSettime(unix.CLOCK_REALTIME, &next); err != nil {
		t.Fatal(err)
	}
}

// A one-hour drain and maintenance survive setting the clock two hours ahead, and a restart of the
// daemon after that. Limits of a few seconds expire although the clock is set back.
func TestTimeLimitsIgnoreTheWallClock(t *testing.T) {
	c := newPair(t)
	d := c.directors[0]
	c.run(d, "ip", "addr", "add", vip+"/32", "dev", "eth0")
	conf := service("DR", "")
	proc := c.start(keepmesh, d, conf)
	c.table(d, nil, bothRoute)
	drained := strings.Replace(bothRoute, "10.2.0.11:80 Route 1", "10.2.0.11:80 Route 0", 1)
	c.run(d, binary, "lvs", "drain", "10.2.0.11:80", "--for", "1h")
	c.run(d, binary, "maintenance", "on", "--for", "1h")
	stepClock(t, 2*time.Hour)
	defer stepClock(t, -2*time.Hour)
	still := func(when string) {
		t.Helper()
		time.Sleep(2 * time.Second)
		c.table(d, nil, drained)
		if text := c.run(d, binary, "maintenance"); !regexp.MustCompile(`for (59|60) min more|for 1 h more`).MatchString(text) {
			t.Errorf("%s: %s", when, text)
		}
	}
	still("with a clock that is ahead")
	c.stop(proc)
	c.start(keepmesh, d, conf)
	still("after a restart")
	c.run(d, binary, "lvs", "drain", "10.2.0.11:80", "--for", "4s")
	c.run(d, binary, "maintenance", "on", "--for", "4s")
	stepClock(t, -time.Hour)
	defer stepClock(t, time.Hour)
	c.table(d, nil, bothRoute)
	c.eventually("the end of the maintenance", func() bool {
		return strings.Contains(c.run(d, "sh", "-c", binary+" maintenance || true"), "not in maintenance")
	}, func() string { return "" })
}
