package guest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
)

// waitTimeout is the timeout for awaited events. It asserts only that the event happens, not how fast.
const waitTimeout = 2 * time.Minute

// Switches of a farm.
const (
	outside = "outside"
	inside  = "inside"
)

// farm is a lab with what the scenarios need.
type farm struct {
	*lab.Lab
	t *testing.T
	// given collects the configurations of the current scenario. It is nil if they are not needed.
	given *[]string
}

func newFarm(t *testing.T) *farm {
	t.Helper()
	return newFarmWith(t, lab.Netns, lab.Keepalived)
}

func newFarmWith(t *testing.T, needed ...lab.Ability) *farm {
	t.Helper()
	lab.Require(t, needed...)
	l, err := lab.New(deadline(t), lab.Options{Name: "farm", Switches: []string{outside, inside}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return &farm{Lab: l, t: t}
}

// during returns the farm for a subtest.
func (f *farm) during(t *testing.T) *farm { return &farm{Lab: f.Lab, t: t, given: f.given} }

func deadline(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	t.Cleanup(cancel)
	return ctx
}

// port parses an interface description, which lists the switch and the addresses: "outside
// 10.1.0.1/24 10.1.0.10/32". An interface name may come first, as in "ens3=".
func port(name, text string) lab.Iface {
	if own, rest, named := strings.Cut(text, "="); named {
		name, text = own, rest
	}
	words := strings.Fields(text)
	i := lab.Iface{Name: name, Switch: words[0], Addr: netip.MustParsePrefix(words[1])}
	for _, w := range words[2:] {
		i.More = append(i.More, netip.MustParsePrefix(w))
	}
	return i
}

// machine describes a host to create.
type machine struct {
	name, gateway string
	ports         []string // eth0, eth1, in the format of port
	sysctls       map[string]string
}

func (f *farm) host(m machine) *lab.Host {
	f.t.Helper()
	opts := lab.HostOptions{Sysctls: m.sysctls}
	for i, p := range m.ports {
		opts.Interfaces = append(opts.Interfaces, port(fmt.Sprintf("eth%d", i), p))
	}
	if m.gateway != "" {
		opts.Gateway = netip.MustParseAddr(m.gateway)
	}
	h, err := f.Host(deadline(f.t), m.name, opts)
	if err != nil {
		f.t.Fatal(err)
	}
	return h
}

func (f *farm) run(h *lab.Host, argv ...string) string {
	f.t.Helper()
	r, err := h.Run(deadline(f.t), argv...)
	if err != nil {
		f.t.Fatal(err)
	}
	return r.Stdout
}

// eventually polls until ok returns true.
func (f *farm) eventually(what string, ok func() bool, last func() string) {
	f.t.Helper()
	ctx := deadline(f.t)
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			f.t.Fatalf("timed out waiting for %s; last seen: %s", what, last())
		}
	}
}

// holder waits until the first director has the address and the others do not. DR real servers have
// it too, but hide it.
func (f *farm) holder(vip string, first *lab.Host, others ...*lab.Host) {
	f.t.Helper()
	address := netip.MustParseAddr(vip)
	f.eventually(first.Name()+" to have "+vip, func() bool {
		has, err := first.Holds(address)
		for _, h := range others {
			if too, err := h.Holds(address); err != nil || too {
				return false
			}
		}
		return err == nil && has
	}, func() string { return fmt.Sprint(f.Holders(address)) })
}

// site is a web server that returns the same text for every page.
type site struct {
	f             *farm
	host          *lab.Host
	address, text string
	server        *http.Server
}

// serve starts a site that returns its host's name. It stops at the end of the test at the latest.
func (f *farm) serve(h *lab.Host, address string) *site { return f.serveText(h, address, h.Name()) }

func (f *farm) serveText(h *lab.Host, address, text string) *site {
	f.t.Helper()
	s := &site{f: f, host: h, address: address, text: text}
	s.start()
	f.t.Cleanup(s.stop)
	return s
}

func (s *site) start() {
	s.f.t.Helper()
	l, err := s.host.Listen("tcp", s.address)
	if err != nil {
		s.f.t.Fatal(err)
	}
	s.server = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, s.text)
	})}
	go s.server.Serve(l)
}

// stop closes the site and all its connections, so that its port refuses new ones.
func (s *site) stop() { s.server.Close() }

// get sends one request on a new connection and returns the body.
func (f *farm) get(client *lab.Host, url string) (string, error) {
	transport := &http.Transport{DialContext: client.DialContext, DisableKeepAlives: true}
	defer transport.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), err
}

// answers sends n requests and counts the replies by server.
func (f *farm) answers(client *lab.Host, url string, n int) map[string]int {
	f.t.Helper()
	got := map[string]int{}
	for range n {
		name, err := f.get(client, url)
		if err != nil {
			name = "error: " + err.Error()
		}
		got[name]++
	}
	return got
}

// answered checks who answers n requests.
func (f *farm) answered(client *lab.Host, url string, want map[string]int) {
	f.t.Helper()
	n := 0
	for _, k := range want {
		n += k
	}
	if diff := cmp.Diff(want, f.answers(client, url, n)); diff != "" {
		f.t.Errorf("%d requests for %s were answered by others (-want +got):\n%s", n, url, diff)
	}
}

// program is a daemon under test.
type program struct {
	name  string
	start func(h *lab.Host, conf string) (*lab.Proc, error)
}

var (
	keepalived = program{"keepalived", func(h *lab.Host, conf string) (*lab.Proc, error) { return h.Keepalived(conf) }}
	keepmesh   = program{"keepmesh", func(h *lab.Host, conf string) (*lab.Proc, error) {
		return h.KeepmeshAsKeepalived(binary, conf, "-G")
	}}
)

// start starts the program on a host; its output is shown when the test fails.
func (f *farm) start(p program, h *lab.Host, conf string) *lab.Proc {
	f.t.Helper()
	f.give(h, conf)
	proc, err := p.start(h, conf)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() {
		if f.t.Failed() {
			f.t.Logf("output of %s on %s:\n%s", p.name, h.Name(), proc.Output())
		}
		if err := f.ended(proc); err != nil {
			f.t.Errorf("%s on %s: %v", p.name, h.Name(), err)
		}
	})
	return proc
}

// ended makes sure that no process of a program is left for the next one.
func (f *farm) ended(proc *lab.Proc) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if _, err := proc.Stop(ctx); err != nil {
		return errors.Join(err, proc.Crash(ctx))
	}
	return nil
}

// stop ends a program as an administrator does.
func (f *farm) stop(proc *lab.Proc) {
	f.t.Helper()
	if status, err := proc.Stop(deadline(f.t)); err != nil || status.Code != 0 {
		f.t.Errorf("the program exited with %v, %v", status, err)
	}
}

// reload replaces the configuration and sends HUP.
func (f *farm) reload(h *lab.Host, proc *lab.Proc, conf string) {
	f.t.Helper()
	f.give(h, conf)
	err := h.WriteFile(lab.KeepalivedConf, 0o644, []byte(conf))
	if err == nil {
		err = proc.Signal(syscall.SIGHUP)
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

// tape is the output of `ipvsadm` at each step of a scenario.
type tape []string

// inTurn runs a scenario with keepalived and then with keepmesh, and compares their tapes. It is
// for scenarios in which the two programs interact.
func (f *farm) inTurn(scenario func(f *farm, p program, tape *tape)) {
	f.t.Helper()
	theirs, _, ok := f.play(keepalived, scenario)
	ours, _, too := f.play(keepmesh, scenario)
	if ok && too {
		f.compare(theirs, ours)
	}
}

// asKeepalived runs a scenario with keepmesh, and compares its tape with keepalived's recording for
// the same configurations. If there is no such recording or the tapes differ, keepalived runs too,
// and its live result is the reference.
func (f *farm) asKeepalived(scenario func(f *farm, p program, tape *tape)) {
	f.t.Helper()
	ours, given, ok := f.play(keepmesh, scenario)
	if r := readRecord(f.t); ok && r.given == given && len(ours) > 0 && slices.Equal(r.tape, ours) {
		return
	}
	if !recording {
		f.t.Log("running keepalived, because its recording is missing or does not match; KEEPMESH_RECORD=1 updates it")
	}
	theirs, given, proved := f.play(keepalived, scenario)
	if !ok || !proved {
		return
	}
	writeRecord(f.t, record{given, theirs})
	f.compare(theirs, ours)
}

// play runs a scenario with one program, and also returns a fingerprint of the configurations used.
func (f *farm) play(p program, scenario func(f *farm, p program, tape *tape)) (tape tape, given string, ok bool) {
	f.t.Helper()
	var texts []string
	ok = f.t.Run(p.name, func(t *testing.T) {
		scenario(&farm{Lab: f.Lab, t: t, given: &texts}, p, &tape)
	})
	return tape, fingerprint(texts), ok
}

// give records a configuration of the current scenario.
func (f *farm) give(h *lab.Host, conf string) {
	if f.given != nil {
		*f.given = append(*f.given, h.Name(), conf)
	}
}

func (f *farm) compare(theirs, ours tape) {
	f.t.Helper()
	if len(theirs) == 0 {
		f.t.Error("the scenario recorded nothing to compare")
	}
	if diff := cmp.Diff(theirs, ours); diff != "" {
		f.t.Errorf("the kernel's tables differ (-keepalived +keepmesh):\n%s", diff)
	}
}

// counters matches the two connection columns at the end of the lines of ipvsadm -Ln.
var counters = regexp.MustCompile(`(?m)^(  -> .*?\S)\s+\d+\s+\d+ *$`)

// rules returns ipvsadm's list and save output, without the connection counts.
func (f *farm) rules(h *lab.Host) (list, save string) {
	f.t.Helper()
	read := func() (string, string) {
		return counters.ReplaceAllString(f.run(h, "ipvsadm", "-Ln"), "$1"), f.run(h, "ipvsadm", "-Sn")
	}
	// The kernel's dump position counts the services of all network namespaces
	// (ip_vs_genl_dump_services), so ours can appear twice if another lab adds one meanwhile.
	list, save = read()
	for range 10 {
		l, s := read()
		if l == list && s == save {
			break
		}
		list, save = l, s
	}
	return list, save
}

// table waits until the kernel's table matches want, ignoring whitespace and the header, and
// records it.
func (f *farm) table(h *lab.Host, tape *tape, want string) {
	f.t.Helper()
	var got string
	f.eventually("the table of "+h.Name(), func() bool {
		got, _ = f.rules(h)
		return words(want) == words(body(got))
	}, func() string { return cmp.Diff(words(want), words(body(got))) })
	list, save := f.rules(h)
	if tape != nil {
		*tape = append(*tape, list+save)
	}
}

// body is a table without ipvsadm's three lines of header.
func body(table string) string {
	lines := strings.SplitAfterN(table, "\n", 4)
	return lines[len(lines)-1]
}

// words normalises a text to single spaces, without empty lines or indentation.
func words(text string) string {
	var out bytes.Buffer
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) > 0 {
			fmt.Fprintln(&out, strings.Join(f, " "))
		}
	}
	return out.String()
}

// notes writes the script note.sh SUBJECT WORD, which logs the word under the subject, and clears
// the earlier logs.
func (f *farm) notes(h *lab.Host, subjects ...string) {
	f.t.Helper()
	err := h.WriteFile("/etc/keepalived/note.sh", 0o755, []byte("#!/bin/sh\necho $2 >>/run/noted-$1\n"))
	for _, s := range subjects {
		err = errors.Join(err, h.WriteFile("/run/noted-"+s, 0o644, nil))
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

// noted waits until exactly these words are logged under a subject. Subjects have separate logs,
// because concurrent scripts finish in any order.
func (f *farm) noted(h *lab.Host, subject string, want ...string) {
	f.t.Helper()
	var got []string
	f.eventually("the notes of "+subject, func() bool {
		b, _ := h.ReadFile("/run/noted-" + subject)
		got = strings.Fields(string(b))
		return slices.Equal(got, want)
	}, func() string { return cmp.Diff(want, got) })
}

// dial connects from a host, with a timeout.
func (f *farm) dial(from *lab.Host, address string) net.Conn {
	f.t.Helper()
	c, err := from.DialContext(deadline(f.t), "tcp", address)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { c.Close() })
	return c
}
