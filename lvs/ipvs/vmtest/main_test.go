package vmtest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// TestMain first tests the freshly booted kernel without the module, which is possible only once.
func TestMain(m *testing.M) {
	if os.Getenv("KEEPMESH_VM") != "1" {
		fmt.Println("no test runs here: these need a virtual machine: make test-release RELEASE_PARTS=guests")
		os.Exit(0)
	}
	firstOpen = moduleFromNothing()
	os.Exit(m.Run())
}

var firstOpen error

// moduleFromNothing opens a connection before the module is loaded.
func moduleFromNothing() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := os.Stat("/proc/net/ip_vs"); err == nil {
		return errors.New("the module was loaded before the test")
	}
	// The kernel would load the module itself when it is asked for the family.
	const program = "/proc/sys/kernel/modprobe"
	usual, err := os.ReadFile(program)
	if err != nil {
		return err
	}
	if err := os.WriteFile(program, []byte("\n"), 0); err != nil {
		return err
	}
	defer os.WriteFile(program, usual, 0)
	without := ipvs.Open(ipvs.Options{})
	defer without.Close()
	_, err = without.Read(ctx)
	if err == nil {
		return errors.New("Read succeeds without the module")
	}
	if !ipvs.IsUnavailable(err) || !strings.Contains(fmt.Sprint(err), "no IPVS on this host") {
		return fmt.Errorf("without the module Read says: %w", err)
	}
	loading := ipvs.Open(ipvs.Options{LoadModule: true})
	defer loading.Close()
	if _, err := loading.Read(ctx); err != nil {
		return fmt.Errorf("the module was not loaded: %w", err)
	}
	if _, err := without.Read(ctx); err != nil {
		return fmt.Errorf("a connection from before the module does not recover: %w", err)
	}
	return libraryWithoutModprobe(ctx, without)
}

// libraryWithoutModprobe makes this process's first call of moby/ipvs, which tries to run modprobe.
func libraryWithoutModprobe(ctx context.Context, c *ipvs.Conn) error {
	defer os.Setenv("PATH", os.Getenv("PATH"))
	if err := os.Setenv("PATH", "/nowhere"); err != nil {
		return err
	}
	failed, err := c.Apply(ctx, []lvs.Op{{Kind: lvs.OpFlush}})
	if len(failed) > 0 {
		return fmt.Errorf("without modprobe, moby/ipvs fails with %v", failed)
	}
	return err
}

func TestModuleIsLoadedAndFoundLater(t *testing.T) {
	if firstOpen != nil {
		t.Fatal(firstOpen)
	}
}

// open returns a connection to an empty table.
func open(t *testing.T) (*ipvs.Conn, context.Context) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	t.Cleanup(cancel)
	c := ipvs.Open(ipvs.Options{LoadModule: true})
	t.Cleanup(func() { c.Close() })
	apply(t, ctx, c, lvs.Op{Kind: lvs.OpFlush})
	t.Cleanup(func() { run(t, "ipvsadm", "-C") })
	return c, ctx
}

func apply(t *testing.T, ctx context.Context, c *ipvs.Conn, ops ...lvs.Op) {
	t.Helper()
	failed, err := c.Apply(ctx, ops)
	if err != nil {
		t.Fatal(err)
	}
	for i := range failed {
		t.Errorf("refused: %v", &failed[i])
	}
}

func read(t *testing.T, ctx context.Context, c *ipvs.Conn) *lvs.Table {
	t.Helper()
	table, err := c.Read(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

// run runs a program and returns its output.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

// lines sorts the lines of a listing: the kernel gives hash order.
func lines(s string) []string {
	l := strings.Split(strings.TrimSpace(s), "\n")
	slices.Sort(l)
	return l
}

var addrs = cmp.Comparer(func(a, b netip.Addr) bool { return a == b })

// sameTable compares without regard to order and to the kernel's own flags.
func sameTable(t *testing.T, want, got *lvs.Table) {
	t.Helper()
	opts := cmp.Options{
		addrs,
		cmpopts.SortSlices(func(a, b lvs.Entry) bool { return a.Key.String() < b.Key.String() }),
		cmpopts.SortSlices(func(a, b lvs.Dest) bool { return a.String() < b.String() }),
		cmpopts.IgnoreFields(lvs.Table{}, "Timeouts"),
		cmp.Transformer("flags", func(f lvs.Flags) uint32 { return uint32(f) &^ 2 }),
		cmpopts.EquateEmpty(),
	}
	if diff := cmp.Diff(want, got, opts); diff != "" {
		t.Errorf("the kernel's table differs (-want +got):\n%s", diff)
	}
}

// restore has ipvsadm load a table in its saved format, and returns the time taken.
func restore(saved string) (time.Duration, error) {
	cmd := exec.Command("ipvsadm", "-R")
	cmd.Stdin = strings.NewReader(saved)
	began := time.Now()
	out, err := cmd.CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("ipvsadm -R: %w\n%s", err, out)
	}
	return time.Since(began), nil
}
