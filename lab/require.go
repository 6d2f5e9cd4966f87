package lab

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// Ability is something that a test may need of the machine.
type Ability int

// The abilities, each probed by using it.
const (
	Netns      Ability = iota // namespaces, cables and switches can be made
	Root                      // root of the machine, not of a user namespace
	UserNS                    // an ordinary user can make user namespaces
	RealTime                  // threads may be scheduled in real time
	Nftables                  // nft can filter frames on a bridge
	Keepalived                // keepalived 2.2.7 is installed
	Tcpdump                   // tcpdump compiles filters
	Tshark                    // tshark decodes VRRP and verifies its checksum
	NetSNMP                   // snmpd, snmptrapd and net-snmp's commands
	DBus                      // dbus-daemon and the commands for its buses
	Bindfs                    // bindfs mounts a FUSE file system, which hangs while bindfs is stopped
	PostgreSQL                // the server and psql, as Debian installs them
	HAProxy                   // haproxy is installed
	Strace                    // strace can trace a child
)

// String returns the name of the ability.
func (a Ability) String() string {
	if a < 0 || int(a) >= len(abilities) {
		return fmt.Sprintf("ability %d", int(a))
	}
	return abilities[a].name
}

// RequireVariable is the environment variable that, set to "all", makes a
// missing ability a failure.
const RequireVariable = "HA_REQUIRE"

// T is the part of testing.TB that Require needs.
type T interface {
	Helper()
	Skipf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Require skips the test if the machine lacks an ability, and gives the reason. With HA_REQUIRE=all
// it fails the test instead.
func Require(t T, needed ...Ability) {
	t.Helper()
	for _, a := range needed {
		err := a.Probe()
		if err == nil {
			continue
		}
		if os.Getenv(RequireVariable) == "all" {
			t.Fatalf("%s=all, but this machine lacks %s: %v", RequireVariable, a, err)
			return
		}
		t.Skipf("this machine lacks %s: %v", a, err)
		return
	}
}

// Probe finds out, once per process, whether the machine has the ability. An
// error says what is missing.
func (a Ability) Probe() error {
	if a < 0 || int(a) >= len(abilities) {
		return fmt.Errorf("unknown ability %d", a)
	}
	return abilities[a].probe()
}

var abilities = [...]struct {
	name  string
	probe func() error
}{
	Netns:      {"network namespaces", once(probeNetns)},
	Root:       {"root", once(probeRoot)},
	UserNS:     {"user namespaces", once(probeUserNS)},
	RealTime:   {"real-time scheduling", once(probeRealTime)},
	Nftables:   {"nftables", once(probeNftables)},
	Keepalived: {"keepalived 2.2.7", once(probeKeepalived)},
	Tcpdump:    {"tcpdump", once(func(ctx context.Context) error { _, err := compileFilter(ctx, CaptureVRRP); return err })},
	Tshark:     {"tshark", once(probeTshark)},
	NetSNMP:    {"net-snmp", once(runs("snmpd, snmptrapd and snmp", "snmpd -v", "snmptrapd -v", "snmpbulkwalk -V"))},
	DBus:       {"D-Bus", once(runs("dbus, systemd and libglib2.0-bin", "dbus-daemon --version", "busctl --version", "gdbus help"))},
	Bindfs:     {"bindfs", once(runs("bindfs", "bindfs --version", "test -w /dev/fuse"))},
	PostgreSQL: {"PostgreSQL", once(runs("postgresql", "psql --version", "pg_lsclusters --no-header"))},
	HAProxy:    {"HAProxy", once(runs("haproxy", "haproxy -v"))},
	Strace:     {"strace", once(runs("strace", "strace -z -e trace=none true"))},
}

func once(probe func(context.Context) error) func() error {
	return sync.OnceValue(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		return probe(ctx)
	})
}

// output runs a program on the machine, with the system directories in its PATH.
func output(ctx context.Context, argv ...string) (string, error) {
	path, err := lookPath(argv[0], hostEnviron(nil))
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(ctx, path, argv[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", argv[0], err, strings.TrimSpace(string(out)))
	}
	return string(out), nil
}

// runs returns a probe that runs harmless commands. Its error names the packages to install.
func runs(packages string, commands ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, c := range commands {
			if _, err := output(ctx, strings.Fields(c)...); err != nil {
				return fmt.Errorf("%w; install %s", err, packages)
			}
		}
		return nil
	}
}

func inSmallLab(ctx context.Context, fn func(*Lab) error) error {
	l, err := New(ctx, Options{Name: "probe"})
	if err != nil {
		return err
	}
	_, err = l.Host(ctx, "h", HostOptions{Interfaces: []Iface{{Name: "eth0"}}})
	if err == nil {
		err = fn(l)
	}
	return errors.Join(err, l.Close())
}

func probeNetns(ctx context.Context) error { return inSmallLab(ctx, func(*Lab) error { return nil }) }

func probeNftables(ctx context.Context) error {
	return inSmallLab(ctx, func(l *Lab) error {
		f, err := l.DropProtocol(ctx, ProtoVRRP)
		if err != nil {
			return err
		}
		return f.Undo()
	})
}

func probeRoot(context.Context) error {
	if os.Geteuid() != 0 {
		return fmt.Errorf("the user id is %d", os.Geteuid())
	}
	data, err := os.ReadFile("/proc/self/uid_map")
	if err != nil {
		return err
	}
	// Only the first user namespace maps all 2^32-1 ids to themselves.
	if f := strings.Fields(string(data)); len(f) != 3 || f[0] != "0" || f[1] != "0" || f[2] != "4294967295" {
		return errors.New("root of a user namespace only")
	}
	return nil
}

// probeUserNS has an ordinary user do what ReexecRootless does.
func probeUserNS(ctx context.Context) error {
	argv := []string{"unshare", "-Urmpn", "--mount-proc", "--fork", "true"}
	if probeRoot(ctx) == nil {
		argv = append([]string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--"}, argv...)
	}
	_, err := output(ctx, argv...)
	return err
}

func probeRealTime(context.Context) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with its policy
		done <- unix.SchedSetAttr(0, &unix.SchedAttr{
			Size: unix.SizeofSchedAttr, Policy: unix.SCHED_FIFO, Priority: proberPriority,
		}, 0)
	}()
	return <-done
}

// keepalivedVariable names the version of keepalived that the tests expect instead of 2.2.7.
const keepalivedVariable = "KEEPMESH_KEEPALIVED"

func probeKeepalived(ctx context.Context) error {
	version := cmp.Or(os.Getenv(keepalivedVariable), "2.2.7")
	out, err := output(ctx, "keepalived", "--version")
	if err == nil && !strings.Contains(out, "Keepalived v"+version) {
		err = fmt.Errorf("another version: %s", strings.TrimSpace(out))
	}
	return err
}

// probeTshark has tshark decode one valid advert.
func probeTshark(ctx context.Context) error {
	return script.Attempt(func() {
		advert := append(pcapHeader(), pcapRecord(time.Now(), sampleAdvert())...)
		p := script.Must(parsePacket(script.Must(tshark(ctx, advert))[0]))
		if p.VRID != 7 || p.Checksum != 1 {
			script.Check(fmt.Errorf("it decodes a valid advert of VRID 7 as VRID %d, checksum status %d", p.VRID, p.Checksum))
		}
	})
}

// sampleAdvert is a version 2 advert of VRID 7, priority 100, for 10.0.0.100.
func sampleAdvert() []byte {
	ether := []byte{0x01, 0, 0x5e, 0, 0, 0x12, 0x02, 0, 0, 0, 0, 1, 0x08, 0}
	ip := []byte{0x45, 0xc0, 0, 40, 0, 1, 0, 0, 255, ProtoVRRP, 0, 0, 10, 0, 0, 1, 224, 0, 0, 18}
	vrrp := []byte{0x21, 7, 100, 1, 0, 1, 0, 0, 10, 0, 0, 100, 0, 0, 0, 0, 0, 0, 0, 0}
	binary.BigEndian.PutUint16(ip[10:], internetChecksum(ip))
	binary.BigEndian.PutUint16(vrrp[6:], internetChecksum(vrrp))
	return append(append(ether, ip...), vrrp...)
}
