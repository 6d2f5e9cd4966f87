package track

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
)

func TestQuorumDependsOnTheProcessCount(t *testing.T) {
	for _, tc := range []struct {
		quorum, highest int
		want            string // up for 0, 1, 2, 3 processes
	}{
		{0, math.MaxInt, "-+++"}, {1, math.MaxInt, "-+++"}, {2, math.MaxInt, "--++"}, {1, 1, "-+--"}, {2, 2, "--+-"}, {1, 0, "+---"},
	} {
		got := ""
		for n := range 4 {
			if (&process{Quorum: tc.quorum, Max: tc.highest}).good(n) {
				got += "+"
			} else {
				got += "-"
			}
		}
		if got != tc.want {
			t.Errorf("quorum %d: got %s, want %s", tc.quorum, got, tc.want)
		}
	}
}

func TestDelaysApplyToChangesButNotToTheInitialState(t *testing.T) {
	p := process{Max: math.MaxInt, ForkDelay: 2 * time.Second, TerminateDelay: 5 * time.Second}
	start := time.Unix(1000, 0)
	var got []string
	for _, s := range []struct{ at, count int }{
		{0, 1}, {1, 0}, {5, 0}, {6, 0}, // down 5 s after 1
		{7, 1}, {8, 0}, {9, 1}, {10, 1}, {11, 1}, // the gap at 8 restarts the 2 s
		{12, 0}, {16, 1}, {17, 0}, {21, 0}, {22, 0},
	} {
		if p.step(start.Add(time.Duration(s.at)*time.Second), s.count) {
			got = append(got, fmt.Sprintf("%d up=%v", s.at, p.up))
		}
	}
	want := []string{"0 up=true", "6 up=false", "11 up=true", "22 up=false"}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("changes (-want +got):\n%s", d)
	}
}

func TestCommandLinesAreComparedByParamMatch(t *testing.T) {
	root := t.TempDir()
	for pid, f := range map[string][2]string{
		"1":    {"1 (haproxy) S 0", "/usr/sbin/haproxy\x00-f\x00/etc/a.cfg\x00"},
		"2":    {"2 (haproxy) Z 0", ""},
		"3":    {"3 (a) b (c) S 0", "a b\x00-f\x00/etc\x00more\x00"},
		"4":    {"4 (averyverylongna) S 0", "averyverylongname\x00"},
		"self": {"9 (haproxy) S 0", "haproxy\x00"},
	} {
		dir := filepath.Join(root, pid)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		put(t, filepath.Join(dir, "stat"), f[0])
		put(t, filepath.Join(dir, "cmdline"), f[1])
	}
	for _, tc := range []struct {
		args  string
		full  bool
		match config.ParamMatch
		want  int
	}{
		{"haproxy", false, config.ParamNone, 1},
		{"haprox", false, config.ParamNone, 0},
		{"a) b (c", false, config.ParamNone, 1},
		{"averyverylongname", false, config.ParamNone, 1},
		{"averyverylongname", true, config.ParamNone, 1},
		{"haproxy", true, config.ParamNone, 0},
		{"/usr/sbin/haproxy|-f|/etc/a.cfg", false, config.ParamExact, 1},
		{"/usr/sbin/haproxy|-f", false, config.ParamExact, 0},
		{"/usr/sbin/haproxy|-f", false, config.ParamPartial, 1},
		{"/usr/sbin/haproxy|-f|/etc", false, config.ParamPartial, 0},
		{"/usr/sbin/haproxy|-f|/etc", false, config.ParamInitial, 1},
		{"a b|-f|/etc", false, config.ParamInitial, 1},
	} {
		cfg := settings.Process{ID: "x", Args: strings.Split(tc.args, "|"), Full: tc.full, Match: tc.match}
		c := newCensus(root)
		got := c.count([]*process{newProcess(cfg)})[0]
		if got != tc.want {
			t.Errorf("%s full=%v match=%d: %d processes, want %d", tc.args, tc.full, tc.match, got, tc.want)
		}
	}
}

func TestRealProcessStartAndExitAreTracked(t *testing.T) {
	events := make(chan string, 100)
	p := NewProcesses(5*time.Millisecond, nil, func(id string, up bool, cause string) {
		events <- fmt.Sprintf("%s up=%v %s", id, up, cause)
	})
	defer p.Close()
	want := func(want string) {
		t.Helper()
		select {
		case got := <-events:
			if got != want {
				t.Fatalf("got event %q, want %q", got, want)
			}
		case <-time.After(waitTimeout):
			t.Fatalf("no event, want %q", want)
		}
	}
	seconds := fmt.Sprintf("%d.25", 100000+os.Getpid())
	cfg := settings.Process{ID: "sleeper", Args: []string{"sleep", seconds}, Max: math.MaxInt}
	p.Apply([]settings.Process{cfg})
	want("sleeper up=false 0 running, want 1")
	cmd := exec.Command("sleep", seconds)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	want("sleeper up=true 1 running, want 1")
	p.Apply([]settings.Process{cfg})
	p.Announce()
	want("sleeper up=true 1 running, want 1")
	if d := cmp.Diff([]ProcessState{{ID: "sleeper", Up: true, Known: true, Count: 1}}, p.States()); d != "" {
		t.Errorf("states (-want +got):\n%s", d)
	}
	cmd.Process.Kill()
	want("sleeper up=false 0 running, want 1") // a zombie until Wait
	cmd.Wait()
}
