package demo

import (
	"bytes"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
)

func TestDemoCountsBrokenPromises(t *testing.T) {
	var out bytes.Buffer
	d := &demo{out: &out, screen: newScreen(&out, true)}
	both := lab.Interval{Hosts: []string{"lb1", "lb2"}, From: 0, To: 5 * time.Millisecond}
	one := lab.Interval{Hosts: []string{"lb1"}, From: 5 * time.Millisecond, To: 9 * time.Millisecond}
	other := lab.Interval{Hosts: []string{"lb2"}, From: 0, To: 5 * time.Millisecond}
	for _, c := range []struct {
		name string
		r    lab.Report
		want bool
	}{
		{"one holder", lab.Report{Probes: 4, Intervals: []lab.Interval{one}}, true},
		{"two holders", lab.Report{Probes: 9, Intervals: []lab.Interval{both, one}}, false},
		{"another holder", lab.Report{Probes: 9, Intervals: []lab.Interval{other, one}}, false},
		{"nobody for long", lab.Report{Probes: 9, Intervals: []lab.Interval{one}, LongestOutage: time.Second}, false},
		{"nothing measured", lab.Report{}, false},
	} {
		if got := onlyHolder(c.r, "lb1"); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
		d.promise(onlyHolder(c.r, "lb1"), c.r, "one holder")
	}
	if d.broken != 4 || strings.Count(out.String(), "! one holder\n") != 4 {
		t.Errorf("%d broken promises, printed as\n%s", d.broken, out.String())
	}
}

func TestDemoStripPrintsOnlyLastingStates(t *testing.T) {
	var out bytes.Buffer
	s := newScreen(&out, false).strip(demoNodes)
	for i, holders := range [][]string{{"lb1"}, {"lb1"}, {"lb1"}, {"lb1", "lb2"}, {"lb2"}, {"lb2"}, {}, {"lb2", "lb3"}, {"lb2", "lb3"}} {
		s.update(lab.Live{At: time.Duration(i) * liveTime, Holders: holders})
	}
	s.mark(time.Second, "power lost")
	want := "   +  0.0 s  lb1 answers\n   +  0.4 s  lb2 answers\n   +  0.6 s  no reply\n" +
		"   +  0.7 s  lb2 and lb3 answer\n   +  1.0 s  * power lost\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Error(diff)
	}
}

func TestDemoStripDrawsARowForEachNode(t *testing.T) {
	t.Setenv("LC_ALL", "C") // no blocks: # and .
	var out bytes.Buffer
	screen := newScreen(&out, false)
	screen.live, screen.width = true, 40
	s := screen.strip(demoNodes)
	for i := range 80 {
		holder := []string{"lb" + strconv.Itoa(1+i/40)}
		s.update(lab.Live{At: time.Duration(i) * liveTime, Holders: holder})
		if i == 40 {
			s.mark(time.Duration(i)*liveTime, "power lost")
		}
	}
	frames := strings.Split(out.String(), "\x1b[4A")
	last := strings.ReplaceAll(frames[len(frames)-1], "\r\x1b[K", "")
	want := "" +
		"   lb1  ###########....................\n" +
		"   lb2  ...........####################\n" +
		"   lb3  ...............................\n" +
		"                   ^ power lost\n"
	if diff := cmp.Diff(want, last); diff != "" {
		t.Error(diff)
	}
}

func TestDemoWrapsBetweenWords(t *testing.T) {
	var out bytes.Buffer
	screen := newScreen(&out, true)
	screen.width = 20
	screen.quote("lb1 gave up the address\n  /a/path/that/does/not/fit\n")
	want := "   | lb1 gave up\n   | the address\n   |   /a/path/that/does/not/fit\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Error(diff)
	}
}

func TestDemoReplayTellsAHandoverFromTwoHolders(t *testing.T) {
	t.Setenv("LC_ALL", "C")
	var out bytes.Buffer
	r := lab.Report{To: 2 * time.Second, Marks: []lab.Mark{{At: 400 * time.Millisecond, What: "cut off"}}, Intervals: []lab.Interval{
		{Hosts: []string{"lb3"}, To: 450 * time.Millisecond},
		{Hosts: []string{"lb1"}, From: 450 * time.Millisecond, To: 1190 * time.Millisecond},
		{Hosts: []string{"lb1", "lb2"}, From: 1190 * time.Millisecond, To: 2 * time.Second},
	}}
	newScreen(&out, true).replay(demoNodes, r, r.From)
	want := "" +
		"   lb1  ..########\n" +
		"   lb2  .....#####\n" +
		"   lb3  ##........\n" +
		"          ^ cut off\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Error(diff)
	}
}
