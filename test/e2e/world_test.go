package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/testlog"
)

// waitTimeout is the timeout for awaited events. It asserts only that the event happens, not how fast.
const waitTimeout = 25 * time.Second

// world is one lab with its tape.
type world struct {
	*lab.Lab
	*tape
	t *testing.T
}

// newWorld builds a lab that lives as long as the test.
func newWorld(t *testing.T, switches ...string) *world {
	t.Helper()
	lab.Require(t, lab.Netns)
	noteStalls(t)
	logPressure(t)
	l, err := lab.New(deadline(t, time.Minute), lab.Options{Name: "e2e", Switches: switches, InMemory: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil { // it reports the daemons' data races
			violated(t, "%v", err)
		}
	})
	return &world{Lab: l, tape: newTape(t, l), t: t}
}

func deadline(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	if d < waitTimeout {
		return ctx // a short wait may be meant to expire
	}
	return watchedDeadline{ctx, t}
}

// host adds a host with one interface.
func (w *world) host(name, iface, prefix string) *lab.Host {
	w.t.Helper()
	return w.hostWith(name, lab.HostOptions{Interfaces: []lab.Iface{{Name: iface, Addr: netip.MustParsePrefix(prefix)}}})
}

func (w *world) hostWith(name string, opts lab.HostOptions) *lab.Host {
	w.t.Helper()
	h, err := w.Host(deadline(w.t, time.Minute), name, opts)
	if err != nil {
		w.t.Fatal(err)
	}
	return h
}

// keepmesh starts the program in place of keepalived, with keepalived's flags.
func (w *world) keepmesh(h *lab.Host, conf string, flags ...string) *lab.Proc {
	w.t.Helper()
	p, err := h.KeepmeshAsKeepalived(binary, conf, append([]string{"-G"}, flags...)...)
	return w.started(h, p, err)
}

// keepalived starts the real keepalived.
func (w *world) keepalived(h *lab.Host, conf string, flags ...string) *lab.Proc {
	w.t.Helper()
	lab.Require(w.t, lab.Keepalived)
	p, err := h.Keepalived(conf, flags...)
	return w.started(h, p, err)
}

func (w *world) started(h *lab.Host, p *lab.Proc, err error) *lab.Proc {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		if w.t.Failed() {
			w.t.Logf("output of %s: %s", h.Name(), testlog.Excerpt(w.t, h.Name(), p.Output()))
		}
	})
	return p
}

// holds waits until exactly these hosts have the address.
func (w *world) holds(vip string, hosts ...string) {
	w.t.Helper()
	if err := w.WaitHolders(deadline(w.t, waitTimeout), netip.MustParseAddr(vip), hosts...); err != nil {
		got, _ := w.Holders(netip.MustParseAddr(vip)) // err is reported below
		w.noExtraHolder(vip, got, hosts)
		w.t.Fatal(err)
	}
}

// still checks that exactly these hosts have the address now.
func (w *world) still(vip string, hosts ...string) {
	w.t.Helper()
	got, err := w.Holders(netip.MustParseAddr(vip))
	w.noExtraHolder(vip, got, hosts)
	if err != nil || !slices.Equal(got, hosts) {
		w.t.Errorf("%s is held by %v, %v; want %v", vip, got, err, hosts)
	}
}

// says waits for a line of output.
func (w *world) says(p *lab.Proc, expr string) []string {
	w.t.Helper()
	m, err := p.WaitOutput(deadline(w.t, waitTimeout), regexp.MustCompile(expr))
	if err != nil {
		w.t.Fatal(err)
	}
	return m
}

// write puts a file into a host.
func (w *world) write(h *lab.Host, name string, mode os.FileMode, text string) {
	w.t.Helper()
	if err := h.WriteFile(name, mode, []byte(text)); err != nil {
		w.t.Fatal(err)
	}
}

// reload replaces the configuration and sends HUP.
func (w *world) reload(h *lab.Host, p *lab.Proc, conf string) {
	w.t.Helper()
	w.write(h, lab.KeepalivedConf, 0o644, conf)
	w.signal(p, sigHUP)
}

// stop terminates a process and checks that it exits with 0.
func (w *world) stop(p *lab.Proc) {
	w.t.Helper()
	status, err := p.Stop(deadline(w.t, waitTimeout))
	if err != nil || status.Code != 0 {
		w.t.Errorf("the process exited with %v, %v", status, err)
	}
}

func (w *world) run(h *lab.Host, argv ...string) lab.Result {
	w.t.Helper()
	r, err := h.Run(deadline(w.t, waitTimeout), argv...)
	if err != nil {
		w.t.Fatalf("%s: %v\n%s%s", strings.Join(argv, " "), err, r.Stdout, r.Stderr)
	}
	return r
}

// code runs a command and returns its exit code and its stdout and stderr.
func (w *world) code(h *lab.Host, argv ...string) (int, string) {
	w.t.Helper()
	r, err := h.Run(deadline(w.t, waitTimeout), argv...)
	if r.Status.Code < 0 {
		w.t.Fatalf("%v, after it printed %q", err, r.Stdout+r.Stderr) // err names the command
	}
	return r.Status.Code, r.Stdout + r.Stderr
}

// undo heals a fault.
func (w *world) undo(f *lab.Fault) {
	w.t.Helper()
	if err := f.Undo(); err != nil {
		w.t.Fatal(err)
	}
}

// instance returns the daemon's status of one instance, or nil if the daemon does not know it yet.
func (w *world) instance(h *lab.Host, name string) *status.Instance {
	w.t.Helper()
	dir, err := h.Outside(lab.RunDir)
	if err != nil {
		return nil
	}
	s, err := client.New(dir).Status(deadline(w.t, waitTimeout))
	if err != nil {
		return nil
	}
	for i := range s.Instances {
		if s.Instances[i].Name == name {
			return &s.Instances[i]
		}
	}
	return nil
}

// reports waits until the status of an instance satisfies ok.
func (w *world) reports(h *lab.Host, name, what string, ok func(*status.Instance) bool) *status.Instance {
	w.t.Helper()
	var last *status.Instance
	w.eventually(name+" "+what, func() bool {
		last = w.instance(h, name)
		return last != nil && ok(last)
	}, func() string { return fmt.Sprintf("%+v", last) })
	return last
}

// inState waits until status shows a state.
func (w *world) inState(h *lab.Host, name, state string) *status.Instance {
	w.t.Helper()
	return w.reports(h, name, "to be "+state, func(i *status.Instance) bool { return i.State == state })
}

// eventually polls until ok returns true.
func (w *world) eventually(what string, ok func() bool, last func() string) {
	w.t.Helper()
	ctx := deadline(w.t, waitTimeout)
	for began := time.Now(); !ok(); {
		// A poll often queries a whole cluster, so a long wait polls less often.
		pause := min(max(time.Since(began)/20, 25*time.Millisecond), 100*time.Millisecond)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			noteTimeout(w.t)
			w.t.Fatalf("timed out waiting for %s; last seen: %s", what, testlog.Excerpt(w.t, "last-seen", last()))
		}
	}
}

// text waits until a file of a host has contents that the expression matches.
func (w *world) text(h *lab.Host, name, expr string) string {
	w.t.Helper()
	re := regexp.MustCompile(expr)
	var last []byte
	w.eventually(name+" to match "+expr, func() bool {
		last, _ = h.ReadFile(name)
		return re.Match(last)
	}, func() string { return string(last) })
	return string(last)
}

// addresses lists a host's addresses as "dev prefix", without IPv6 and lo.
func (w *world) addresses(h *lab.Host) []string {
	w.t.Helper()
	list, err := h.Addresses("")
	if err != nil {
		w.t.Fatal(err)
	}
	var out []string
	for _, a := range list {
		if a.Dev != "lo" && a.Prefix.Addr().Is4() {
			out = append(out, a.Dev+" "+a.Prefix.String())
		}
	}
	slices.Sort(out)
	return out
}

// routes lists a host's IPv4 routes as "dst via gateway dev", without those
// of its own subnets.
func (w *world) routes(h *lab.Host) []string {
	w.t.Helper()
	list, err := h.Routes()
	if err != nil {
		w.t.Fatal(err)
	}
	var out []string
	for _, r := range list {
		if r.Gateway.IsValid() && r.Gateway.Is4() {
			out = append(out, fmt.Sprintf("%s via %s dev %s", r.Dst, r.Gateway, r.Dev))
		}
	}
	slices.Sort(out)
	return out
}

// tutorial reads one of the tutorials' configurations.
func tutorial(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", "config", "testdata", "tutorials", name+".conf"))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// edit applies pairs of replacements, and fails the test if one does not match.
func edit(t *testing.T, text string, pairs ...string) string {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(text, pairs[i]) {
			t.Fatalf("the text has no %q:\n%s", pairs[i], text)
		}
		text = strings.ReplaceAll(text, pairs[i], pairs[i+1])
	}
	return text
}

// pass sleeps for an observation period. It is not for waiting on an event.
func (w *world) pass(d time.Duration) {
	w.t.Helper()
	select {
	case <-time.After(d):
	case <-w.t.Context().Done():
		w.t.Fatal(w.t.Context().Err())
	}
}
