package probe

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/checks"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// inside marks the process that runs in a network namespace of its own.
const inside = "KEEPMESH_PROBE_TEST_INSIDE"

// longTimeout is the timeout of a check that must not time out, and bounds every wait of a test.
const longTimeout = time.Minute

// TestMain re-executes the test binary in a new network namespace, because the tests talk to
// servers on made-up addresses.
//
// Fuzzing is exempt: the fuzzer talks to its workers over its own descriptors, and the fuzzed code
// needs no network.
func TestMain(m *testing.M) {
	for _, arg := range os.Args[1:] {
		if strings.HasPrefix(arg, "-test.fuzz=") || arg == "-test.fuzzworker" {
			os.Exit(m.Run())
		}
	}
	if os.Getenv(serving) != "" {
		fmt.Fprintln(os.Stderr, acceptForEver())
		os.Exit(1)
	}
	if os.Getenv(inside) != "" {
		if err := prepareNamespace(); err != nil {
			if errors.Is(err, os.ErrPermission) { // Ubuntu gives an ordinary user's namespace no capabilities
				os.Exit(runWithoutNamespace(m, err))
			}
			fmt.Fprintln(os.Stderr, "preparing the namespace:", err)
			os.Exit(1)
		}
		os.Exit(m.Run())
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Getuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case err == nil:
	case errors.As(err, &exit):
		os.Exit(exit.ExitCode())
	default:
		os.Exit(runWithoutNamespace(m, err))
	}
}

// errNamespace is why the tests have no network namespace, or nil.
var errNamespace error

// runWithoutNamespace runs only the test that reports why the others cannot run.
func runWithoutNamespace(m *testing.M, cause error) int {
	errNamespace = cause
	os.Args = append(os.Args, "-test.run=^TestPackageHasItsOwnNetwork$", "-test.bench=")
	return m.Run()
}

func TestPackageHasItsOwnNetwork(t *testing.T) {
	if errNamespace != nil {
		testnet.Missing(t, "no test of this package can run without a network namespace", errNamespace)
	}
	if _, err := net.InterfaceByName("d0"); err != nil {
		t.Error(err)
	}
}

// prepareNamespace sets up 127.0.0.0/8, ::1 and an interface "d0" with 10.9.0.1/24, on which no
// other host replies. Packets to 10.9.0.77 are lost without an error. For other addresses,
// neighbour resolution fails after three seconds.
func prepareNamespace() error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(lo); err != nil {
		return err
	}
	if err := netlink.LinkAdd(&netlink.Veth{Name: "d0", PeerName: "d1"}); err != nil {
		return err
	}
	d1, err := netlink.LinkByName("d1")
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(d1); err != nil {
		return err
	}
	d0, err := netlink.LinkByName("d0")
	if err != nil {
		return err
	}
	addr, err := netlink.ParseAddr("10.9.0.1/24")
	if err != nil {
		return err
	}
	if err := netlink.AddrAdd(d0, addr); err != nil {
		return err
	}
	if err := netlink.LinkSetUp(d0); err != nil {
		return err
	}
	return netlink.NeighAdd(&netlink.Neigh{
		LinkIndex: d0.Attrs().Index, State: netlink.NUD_PERMANENT,
		IP: net.IPv4(10, 9, 0, 77), HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 77},
	})
}

// harness wraps a prober and collects its results.
type harness struct {
	t *testing.T
	*Prober
	events chan checks.Event
	alarms chan error
	runs   uint32
}

func newHarness(t *testing.T) *harness {
	t.Helper()
	d := &harness{t: t, events: make(chan checks.Event, 20000), alarms: make(chan error, 100)}
	p, err := New(Options{
		Done: func(evs []checks.Event) {
			for _, ev := range evs {
				d.events <- ev
			}
		},
		Alarm: func(err error) { d.alarms <- err },
	})
	if err != nil {
		t.Fatal(err)
	}
	d.Prober = p
	t.Cleanup(p.Close)
	return d
}

func (d *harness) next() checks.Event {
	d.t.Helper()
	select {
	case ev := <-d.events:
		return ev
	case <-time.After(2 * longTimeout):
		d.t.Fatal("timed out waiting for a check result")
		return nil
	}
}

// ask runs one check and returns its result: "up: reason", "down: reason" or "skipped: reason".
func (d *harness) ask(target Target) string {
	d.t.Helper()
	return d.askPart(target, 0)
}

func (d *harness) askPart(target Target, part int) string {
	d.t.Helper()
	d.runs++
	d.Start([]Request{{Checker: 7, Run: d.runs, Part: part, Target: target}})
	switch ev := d.next().(type) {
	case *checks.Finished:
		if ev.Checker != 7 || ev.Run != d.runs {
			d.t.Errorf("got %+v, want a result for run %d of checker 7", ev, d.runs)
		}
		if ev.Result.OK {
			return "up: " + ev.Result.Reason
		}
		return "down: " + ev.Result.Reason
	case *checks.Skipped:
		return "skipped: " + ev.Reason
	default:
		return fmt.Sprintf("%T", ev)
	}
}

func (d *harness) want(target Target, want string) {
	d.t.Helper()
	if got := d.ask(target); got != want {
		d.t.Errorf("%T returned %q, want %q", target, got, want)
	}
}
