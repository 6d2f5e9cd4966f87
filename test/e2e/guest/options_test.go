package guest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// serviceLine matches the first line of a service in ipvsadm -Ln.
var serviceLine = regexp.MustCompile(`(?m)^(TCP|UDP|SCTP|FWM) `)

// settles waits until the table is stable with at least this many services, and records it.
func (f *farm) settles(h *lab.Host, tape *tape, services int) string {
	f.t.Helper()
	const often = 3
	last, same := "", 0
	f.eventually(fmt.Sprintf("%d services to settle", services), func() bool {
		list, save := f.rules(h)
		if list+save != last {
			last, same = list+save, 0
		}
		same++
		return same >= often && len(serviceLine.FindAllString(list, -1)) >= services
	}, func() string { return last })
	*tape = append(*tape, last)
	return last
}

// directorOnly returns a single host with the networks that the configurations use.
func (f *farm) directorOnly() *lab.Host {
	f.t.Helper()
	return f.host(machine{name: "director", ports: []string{
		outside + " 10.1.0.1/24 fd00:1::1/64", inside + " 10.2.0.1/24 fd00:2::1/64",
	}})
}

func TestEveryOptionReachesTheKernel(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	h := f.directorOnly()
	conf, err := os.ReadFile("testdata/options.conf")
	if err != nil {
		t.Fatal(err)
	}
	f.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, h, string(conf))
		got := f.settles(h, tape, 27)
		for _, want := range []string{
			"TCP  10.1.0.21:8080 wlc\n", "TCP  10.1.0.35:81 wlc\n", "FWM  5 wlc\n", "FWM  8 IPv6 lblc persistent 20",
			"-A -u 10.1.0.40:53 -s rr -o\n", "-b sh-fallback,sh-port", "-b mh-fallback,mh-port",
			"--tun-type gue --tun-port 6080 --tun-csum", "--tun-type gre --tun-csum", "--tun-port 6081 --tun-remcsum",
			"-p 300 -M 255.255.255.0", "--pe sip", "-A --sctp-service 10.1.0.44:9999 -s fo\n", "flag-1,flag-3",
			"-A -f 9 -6 -s wrr", "flag-2", "-A -f 10 -6 -s rr", "-A -u 10.1.0.52:53 -s rr\n",
			"-a -t 10.1.0.49:80 -r 10.2.0.13:80 -i -w 0 --tun-type gre", "-w 6", "-a -t [fd00:1::11]:80 -r 10.2.0.11:80 -i", "-a -t 10.1.0.46:80 -r [fd00:2::11]:80 -i",
		} {
			if !strings.Contains(got, want) {
				f.t.Errorf("the table lacks %q", want)
			}
		}
		if f.t.Failed() {
			f.t.Log(got)
		}
		limits := f.run(h, "ipvsadm", "-Ln", "--thresholds")
		if !regexp.MustCompile(`10\.2\.0\.11:8080 +100 +50 `).MatchString(limits) {
			f.t.Errorf("the kernel's thresholds are:\n%s", limits)
		}
		*tape = append(*tape, limits, f.run(h, "ipvsadm", "-Ln", "--timeout"))
		f.stop(proc)
		f.table(h, tape, "")
		*tape = append(*tape, f.run(h, "ipvsadm", "-Ln", "--timeout"))
	})
}

// samples is the directory of keepalived's own examples.
const samples = "/usr/share/doc/keepalived/samples"

// TestSamplesOfKeepalivedGiveTheSameTables loads every example of the
// keepalived package that has a virtual server, and compares after the start
// and after the stop.
func TestSamplesOfKeepalivedGiveTheSameTables(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(filepath.Join(samples, "keepalived.conf.*"))
	if err != nil {
		t.Fatal(err)
	}
	f := newFarm(t)
	h, err := f.Host(deadline(t), "director", lab.HostOptions{
		Interfaces: []lab.Iface{
			port("eth0", outside+" 192.168.200.1/24 10.10.10.1/24 172.16.1.2/24 10.0.0.254/24 ae00::1/64"),
			port("eth1", inside+" 192.168.201.1/24 192.168.155.2/24"),
		},
		Private: []string{"/usr/local/bin"},
	})
	if err != nil {
		t.Fatal(err)
	}
	// The samples' check script always succeeds.
	if err := h.WriteFile("/usr/local/bin/script.sh", 0o755, []byte("#!/bin/sh\nexit 0\n")); err != nil {
		t.Fatal(err)
	}
	// The samples' real servers do not exist, and would leave the table before it has been read.
	// The first check is spread over delay_loop, so a loop of 46 days postpones it.
	delayLoop := regexp.MustCompile(`delay_loop +\d+`)
	loaded := 0
	for _, file := range files {
		conf, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !regexp.MustCompile(`(?m)^virtual_server `).Match(conf) {
			continue
		}
		loaded++
		conf = delayLoop.ReplaceAll(conf, []byte("delay_loop 4000000"))
		passed := t.Run(strings.TrimPrefix(filepath.Base(file), "keepalived.conf."), func(t *testing.T) {
			f.during(t).asKeepalived(func(f *farm, p program, tape *tape) {
				proc := f.start(p, h, string(conf))
				f.settles(h, tape, 1)
				if strings.Contains(string(conf), "lvs_sync_daemon") {
					f.syncs(h, "master sync daemon")
					*tape = append(*tape, f.run(h, "ipvsadm", "-Ln", "--daemon"))
				}
				f.stop(proc)
				f.table(h, tape, "")
			})
		})
		if !passed {
			return // what it has left in the table would make each later sample time out
		}
	}
	if loaded < 10 {
		t.Errorf("only %d samples have a virtual server: is %s complete?", loaded, samples)
	}
}
