package guest

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// volatile matches the volatile lines: when a script last ran, and how many attempts have failed
// since, which keepalived does not reset at once. It also matches the scheduling of keepalived's
// own process, which is not part of our state.
var volatile = regexp.MustCompile(`(?m)^(   (Last ran|Retries iterations)| current realtime .*) = .*\n`)

// checkData returns the checkers' dump once it is ready and stable.
func (f *farm) checkData(h *lab.Host, proc *lab.Proc, ready func(text string) bool) string {
	f.t.Helper()
	const file = "/tmp/keepalived_check.data"
	f.run(h, "rm", "-f", file)
	const often = 4
	got, same := "", 0
	f.eventually("a dump of checks that have run", func() bool {
		if err := proc.Signal(syscall.SIGUSR1); err != nil {
			f.t.Fatal(err)
		}
		b, err := h.ReadFile(file)
		if err != nil {
			return false
		}
		if text := volatile.ReplaceAllString(string(b), ""); text != got {
			got, same = text, 0
		}
		same++
		time.Sleep(500 * time.Millisecond) // two dumps a second, not a wait for an event
		return same >= often && ready(got)
	}, func() string { return got })
	return got
}

// The checkers' SIGUSR1 dump matches keepalived's for services, servers and checkers.
func TestCheckDataMatchesKeepalived(t *testing.T) {
	t.Parallel()
	conf, err := os.ReadFile("testdata/dump.conf")
	if err != nil {
		t.Fatal(err)
	}
	f := newFarm(t)
	h, err := f.Host(deadline(t), "director", lab.HostOptions{
		Interfaces: []lab.Iface{port("eth0", outside+" 10.1.0.1/24"), port("eth1", inside+" 10.2.0.1/24")}, PrivateTmp: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"/etc/load": "4\n", "/etc/broken": "1\n"} {
		if err := h.WriteFile(name, 0o644, []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	f.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, h, string(conf))
		f.says(proc, "Activating BFD healthchecker|Startup complete config")
		*tape = append(*tape, f.checkData(h, proc, func(text string) bool {
			return strings.Contains(text, "------< Checker track BFDs >------") && !strings.Contains(text, "Has run = no")
		}))
		f.stop(proc)
	})
}

// The dump keeps the earlier state across a reload. No check runs during the test, because the
// first one starts after a random fraction of warmup. A larger warmup would overflow keepalived's
// integer in that product.
func TestCheckDataAfterAReloadMatchesKeepalived(t *testing.T) {
	t.Parallel()
	const conf = `global_defs {
    router_id LB
    lvs_sync_daemon eth0
}
virtual_server_group web {
    10.1.0.20 80
}
virtual_server group web {
    lb_algo rr
    lb_kind DR
    warmup 8000
    protocol TCP
    sorry_server 10.2.0.9 80
    sorry_server_inhibit
    real_server 10.2.0.11 80 {
        weight 3
        SSL_GET {
            url {
                path /
            }
        }
    }
}
virtual_server fwmark 9 {
    lb_algo rr
    lb_kind DR
    sorry_server 10.2.0.9 8080
    real_server 10.2.0.11 80 {
    }
}
`
	f := newFarm(t)
	h, err := f.Host(deadline(t), "director", lab.HostOptions{Interfaces: []lab.Iface{port("eth0", outside+" 10.1.0.1/24")}, PrivateTmp: true})
	if err != nil {
		t.Fatal(err)
	}
	f.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, h, conf)
		f.says(proc, "Activating BFD healthchecker|Startup complete config")
		weight := func(n int) string {
			return f.checkData(h, proc, func(text string) bool { return strings.Contains(text, fmt.Sprintf("initial weight = %d\n", n)) })
		}
		*tape = append(*tape, weight(3))
		f.reload(h, proc, edit(t, conf, "weight 3", "weight 4"))
		*tape = append(*tape, weight(4))
		f.stop(proc)
	})
}
