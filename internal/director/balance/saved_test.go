package balance

import (
	"errors"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestDrainsSurviveReloadAndRestart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a, b := newServer(t), newServer(t)
	conf := service(a.checked("weight 3"), b.checked("weight 2"))
	r.load(conf)
	sorted := func(list ...string) []string { slices.Sort(list); return list }
	r.table(sorted(a.addr+" 3", b.addr+" 2")...)
	list, err := r.Drain(a.addr, "", 0)
	if err != nil || len(list) != 1 || list[0].Virtual != "[10.0.0.1]:tcp:80" {
		t.Fatalf("drained %v, %v", list, err)
	}
	r.table(sorted(a.addr+" 0", b.addr+" 2")...)
	if rs := r.status().RealServers[0]; rs.Drain == nil || !rs.Alive || rs.Weight != 3 || rs.EffectiveWeight != 0 {
		t.Errorf("the drained server is %+v", rs)
	}
	// The server is drained from the start in a second virtual server that a reload adds.
	r.load(conf + strings.Replace(service(a.checked("weight 3")), "10.0.0.1 80", "10.0.0.1 81", 1))
	r.table(sorted(a.addr+" 0", a.addr+" 0", b.addr+" 2")...)
	for _, line := range r.kernel.log() {
		if strings.HasPrefix(line, "-a") && strings.Contains(line, "10.0.0.1:81") && !strings.Contains(line, "-w 0") {
			t.Errorf("the drained server briefly had its weight: %s", line)
		}
	}
	r.load(conf)
	r.Close(t.Context(), true)
	r.start()
	r.load(conf)
	r.table(sorted(a.addr+" 0", b.addr+" 2")...)
	if _, err := r.Undrain(b.addr, ""); err == nil || !strings.Contains(err.Error(), a.addr) {
		t.Errorf("undraining a server that was not drained: %v", err)
	}
	if _, err := r.Undrain(a.addr, ""); err != nil {
		t.Error(err)
	}
	r.table(sorted(a.addr+" 3", b.addr+" 2")...)
	r.Shared(math.MaxInt) // there is no cluster
	if _, err := os.Stat(r.state); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the state file is still there: %v", err)
	}
	if _, err := r.Drain(a.addr, "10.0.0.1:80", 300*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	r.says(&r.events, "is no longer drained")
	r.table(sorted(a.addr+" 3", b.addr+" 2")...)
}

// Undrain lists exactly the servers that get their weight back.
func TestUndrainListsRestoredServers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	one := service(a.checked("weight 3"))
	r.load(one + strings.Replace(one, "10.0.0.1 80", "10.0.0.1 81", 1))
	first, second := "[10.0.0.1]:tcp:80", "[10.0.0.1]:tcp:81"
	drain := func(real, virtual string) {
		t.Helper()
		if _, err := r.Drain(real, virtual, 0); err != nil {
			t.Fatal(err)
		}
	}
	undrain := func(real, virtual string, want ...string) {
		t.Helper()
		list, err := r.Undrain(real, virtual)
		var got []string
		for _, d := range list {
			got = append(got, d.Virtual)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("undrain %s %s: %q, %v, want %q", real, virtual, got, err, want)
		}
	}
	drain(a.addr, "10.0.0.1:80")
	undrain("127.0.0.1", first, first)
	drain(a.addr, "10.0.0.1:80")
	drain("127.0.0.1", "")
	undrain("127.0.0.1", "", first, second)
	r.table(a.addr+" 3", a.addr+" 3")
	drain(a.addr, second)
	drain("127.0.0.1", "")
	undrain(a.addr, "10.0.0.1:81") // the other drain still applies
	r.table(a.addr+" 0", a.addr+" 0")
	if _, err := r.Undrain(a.addr, ""); err == nil || !strings.Contains(err.Error(), "was drained as 127.0.0.1; use `keepmesh lvs undrain 127.0.0.1`") {
		t.Errorf("undraining one port of a server drained on all ports: %v", err)
	}
	undrain("127.0.0.1", "", first, second)
}

func TestAfterACrashFailedServersStayOut(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a, b := newServer(t), newServer(t)
	conf := service(a.checked(), b.checked())
	b.end()
	r.load(conf)
	r.table(a.addr + " 1")
	r.eventually("the state file", func() bool { _, err := os.Stat(r.state); return err == nil }, func() any { return "none" })
	kept, err := os.ReadFile(r.state)
	if err != nil {
		t.Fatal(err)
	}
	// A crash leaves the state file and the table behind.
	r.Close(t.Context(), true)
	if err := os.WriteFile(r.state, kept, 0o600); err != nil {
		t.Fatal(err)
	}
	before := len(r.kernel.log())
	r.start()
	r.load(conf)
	state := func() string { return r.status().RealServers[1].Checks[0].Reason }
	r.eventually("a check of the dead server", func() bool { return state() == "refused" }, func() any { return state() })
	if log := r.kernel.log()[before:]; len(log) != 0 {
		t.Errorf("the table was touched: %q", log)
	}
	b.begin()
	want := []string{a.addr + " 1", b.addr + " 1"}
	slices.Sort(want)
	r.table(want...)
}

func TestParseReal(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.2": "10.0.0.2", "10.0.0.2:80": "10.0.0.2:80", "[10.0.0.2]:tcp:80": "10.0.0.2:80",
		"2001:db8::2": "2001:db8::2", "[2001:db8::2]:80": "[2001:db8::2]:80", "[2001:db8::2]:tcp:80": "[2001:db8::2]:80", "web": "", "10.0.0.2:x": "",
	} {
		got, err := parseReal(text)
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v", text, got, err)
		}
	}
}
