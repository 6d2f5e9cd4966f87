package dump

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// effectiveTracking returns what an instance tracks, as keepalived sees it. Address owners, and
// members of a sync group that does not track by weight, lose their weighted trackers.
func (f *Facts) effectiveTracking(i *config.Instance) config.Tracking {
	t := f.withWeights(&i.Tracking)
	grouped := slices.ContainsFunc(f.c.SyncGroups, func(g *config.SyncGroup) bool { return g.Name == i.SyncGroup && !g.GlobalTracking })
	if i.Priority != 255 && !grouped {
		return t
	}
	unweighted := func(list []config.Track, also func(weight int) bool) (out []config.Track) {
		for _, x := range list {
			if x.Weight == 0 || also(x.Weight) {
				x.Weight = 0
				out = append(out, x)
			}
		}
		return out
	}
	none := func(int) bool { return false }
	t.TrackInterfaces = unweighted(t.TrackInterfaces, func(int) bool { return grouped })
	t.TrackScripts = unweighted(t.TrackScripts, none)
	// A file's default weight is 1, which counts as no weight.
	t.TrackFiles = unweighted(t.TrackFiles, func(weight int) bool { return weight == 1 })
	t.TrackBFDs = unweighted(t.TrackBFDs, none)
	return t
}

// withWeights gives each line the weight of the tracker that it names, unless
// it has its own. A line that names no tracker is left out.
func (f *Facts) withWeights(t *config.Tracking) config.Tracking {
	inherit := func(kind string, list []config.Track) (out []config.Track) {
		for _, x := range list {
			if own, ok := f.weights[kind+x.Name]; ok {
				x.Weight, x.Reverse = x.Over(own.Weight, own.Reverse)
				out = append(out, x)
			}
		}
		return out
	}
	return config.Tracking{
		TrackInterfaces: t.TrackInterfaces,
		TrackScripts:    inherit("script:", t.TrackScripts),
		TrackFiles:      inherit("file:", t.TrackFiles),
		TrackProcesses:  inherit("process:", t.TrackProcesses),
		TrackBFDs:       inherit("bfd:", t.TrackBFDs),
	}
}

// ownWeights returns the weights in the trackers' definitions, by kind and name.
func (f *Facts) ownWeights() map[string]config.Track {
	out := map[string]config.Track{}
	for _, x := range f.c.Scripts {
		if x.BuiltIn() || f.runs(&x.Spec) {
			out["script:"+x.Name] = config.Track{Weight: x.Weight, Reverse: x.Reverse}
		}
	}
	for _, x := range f.c.TrackFiles {
		out["file:"+x.Name] = config.Track{Weight: x.Weight, Reverse: x.Reverse}
	}
	for _, x := range f.c.TrackProcesses {
		out["process:"+x.Name] = config.Track{Weight: x.Weight, Reverse: x.Reverse}
	}
	for _, x := range f.c.BFDs {
		out["bfd:"+x.Name] = config.Track{Weight: x.Weight, Reverse: x.Reverse}
	}
	return out
}

// tracked writes the lists of an instance or a group; the heading of processes
// differs between the two.
func (d *dumper) tracked(t config.Tracking, processes string) {
	for _, l := range []struct {
		heading, separator string
		list               []config.Track
	}{
		{"interfaces", " ", t.TrackInterfaces}, {"scripts", " ", t.TrackScripts}, {"files", ", ", t.TrackFiles},
		{processes, ", ", t.TrackProcesses}, {"BFDs", ": ", t.TrackBFDs},
	} {
		d.when(len(l.list) > 0, "   Tracked %s :", l.heading)
		for _, x := range l.list {
			d.line("     %s%sweight %d%s", x.Name, l.separator, x.Weight, reverse(x.Reverse))
		}
	}
}

func reverse(on bool) string { return phrase.Either(on, " reverse", "") }

func (d *dumper) group(g *config.SyncGroup) {
	state := stateWord(d.Group(g))
	var fault, starting int
	for _, i := range d.c.Instances {
		// keepalived counts the members with a fault of their own, not those that follow their
		// group into FAULT.
		if slices.ContainsFunc(g.Members, func(m config.Ref) bool { return m.Name == i.Name }) {
			own, waiting, _ := terms(i, d.Status(i))
			fault += min(own, 1)
			starting += min(waiting, 1)
		}
	}
	if state == ipc.Init && starting > 0 {
		state = ipc.Fault
	}
	d.line(" VRRP Sync Group = %s, %s", g.Name, state)
	d.line("   Num member fault %d, num member init %d", fault, starting)
	d.members(g.Members)
	d.when(g.GlobalTracking, "   sync group tracking weight set")
	d.line("   Using smtp notification = %s", phrase.Either(g.SMTPAlert, "yes", "no"))
	d.when(g.Has("notify_priority_changes"), "   Notify priority changes = %s", phrase.Either(g.NotifyPriorityChanges, "yes", "no"))
	d.tracked(d.GroupTracking(g), "process")
	d.notify(&g.Notify)
}

// tracker is one line of "Tracking instances".
type tracker struct {
	instance string
	weight   int
	reverse  bool
}

// trackers lists the instances that use a tracker directly, and then those that use it through
// their group. A group's weight overrides the instance's.
func (f *Facts) trackers(name string, pick func(*config.Tracking) []config.Track) []tracker {
	var out []tracker
	for _, i := range f.c.Instances {
		t := f.Tracking(i)
		for _, x := range pick(&t) {
			if x.Name == name {
				out = append(out, tracker{i.Name, x.Weight, x.Reverse})
			}
		}
	}
	for _, g := range f.c.SyncGroups {
		t := f.GroupTracking(g)
		for _, x := range pick(&t) {
			if x.Name != name {
				continue
			}
			for _, m := range g.Members {
				out = addTracker(out, tracker{m.Name, x.Weight, x.Reverse})
			}
		}
	}
	return out
}

func addTracker(list []tracker, t tracker) []tracker {
	for n := range list {
		if list[n].instance == t.instance {
			if list[n].weight != 0 {
				list[n] = t
			}
			return list
		}
	}
	return append(list, t)
}

func (d *dumper) trackerLines(heading string, list []tracker) {
	d.list("   "+heading+" :", texts(list, func(t *tracker) string {
		return fmt.Sprintf("%s, weight %d%s", t.instance, t.weight, reverse(t.reverse))
	}))
}

// script writes a script if it is tracked. keepalived drops the others.
func (d *dumper) script(s *config.Script) {
	list := d.trackers(s.Name, func(t *config.Tracking) []config.Track { return t.TrackScripts })
	if len(list) == 0 {
		return
	}
	// keepalived's counter of a settled script is at its maximum or 0.
	result, starting := s.Rise+s.Fall-1, "unknown"
	switch d.TrackerState("script:" + s.Name) {
	case ipc.TrackerDown:
		result = 0
	case ipc.TrackerUnknown:
		result, starting = 0, phrase.Either(s.InitFail, "INIT/FAILED", "INIT")
	}
	var uid, gid uint32
	if !s.BuiltIn() {
		uid, gid = d.owner(&s.Spec)
	}
	d.line(" VRRP Script = %s", s.Name)
	d.line("   Command = %s", d.CheckCommand(s))
	d.line("   Interval = %s sec", inSeconds(s.Interval))
	d.line("   Timeout = %s sec", inSeconds(phrase.Either(s.Has("timeout"), s.Timeout, 0)))
	d.line("   Weight = %d%s", s.Weight, reverse(s.Reverse))
	d.line("   Rise = %d", s.Rise)
	d.line("   Fall = %d", s.Fall)
	d.line("   Result = %d", result)
	d.line("   Insecure = no")
	d.line("   Init state = %s", starting)
	d.line("   Status = %s", phrase.Either(result >= s.Rise, "GOOD", "BAD"))
	d.line("   Script uid:gid = %d:%d", uid, gid)
	d.line("   VRRP instances :")
	d.trackerLines("Tracking instances", list)
	d.line("   State = idle")
}

// TrackerState returns a tracker's state. The snapshot omits trackers that are up and have no
// effect.
func (f *Facts) TrackerState(id string) string {
	for n := range f.s.Instances {
		for _, t := range f.s.Instances[n].Terms {
			if t.Tracker == id && t.State != "" {
				return t.State
			}
		}
	}
	return ipc.TrackerUp
}

// trackFile writes a file if it is tracked.
func (d *dumper) trackFile(f *config.TrackFile) {
	if instances := d.trackers(f.Name, func(t *config.Tracking) []config.Track { return t.TrackFiles }); len(instances) > 0 {
		d.file(f)
		d.trackerLines("Tracking instances", instances)
	}
}

func (d *dumper) file(f *config.TrackFile) {
	d.line(" Track file = %s", f.Name)
	d.line("   File = %s", f.Path)
	d.line("   Status = %d", d.FileValue(f.Name))
	d.line("   Weight = %d%s", f.Weight, reverse(f.Reverse))
}

func (d *dumper) trackProcess(p *config.TrackProcess) {
	d.line(" VRRP Track process = %s", p.Name)
	if len(p.Process) > 0 {
		d.line("   Process = %s", p.Process[0])
		d.when(len(p.Process) > 1, "   Parameters = %s", strings.Join(p.Process[1:], " "))
	}
	match := map[config.ParamMatch]string{config.ParamExact: "", config.ParamPartial: " = partial", config.ParamInitial: " = initial"}
	if m, ok := match[p.Match]; ok {
		d.line("   Param match%s", m)
	}
	d.line("   Min processes = %d", p.Quorum)
	d.when(p.QuorumMax < math.MaxInt, "   Max processes = %d", p.QuorumMax)
	have := d.TrackerState("process:"+p.Name) == ipc.TrackerUp
	count, changing := d.Processes(p)
	d.line("   Current processes = %d", count)
	d.line("   Have quorum = %t", have)
	d.line("   Weight = %d%s", p.Weight, reverse(p.Reverse))
	d.line("   Terminate delay = %fs", p.TerminateDelay.Seconds())
	d.line("   Fork delay = %fs", p.ForkDelay.Seconds())
	d.line("   Fork delay timer %srunning", phrase.Either(changing && !have, "", "not "))
	d.line("   Terminate delay timer %srunning", phrase.Either(changing && have, "", "not "))
	d.line("   Full command = %t", p.FullCommand)
	d.trackerLines("Tracking instances", d.trackers(p.Name, func(t *config.Tracking) []config.Track { return t.TrackProcesses }))
}

// Processes returns the count of a tracked process, and whether a change is waiting for its delay.
func (f *Facts) Processes(p *config.TrackProcess) (count int, changing bool) {
	if f.env.Process == nil {
		return 0, false
	}
	return f.env.Process(p.Name)
}

func (d *dumper) trackBFD(b *config.BFD) {
	if !b.ForVRRP() {
		return
	}
	d.line(" VRRP Track BFD = %s", b.Name)
	d.line("   Weight = %d%s", b.Weight, reverse(b.Reverse))
	d.line("   Bfd is %s", phrase.Either(d.TrackerState("bfd:"+b.Name) == ipc.TrackerUp, "up", "down"))
	d.line("   Tracking VRRP instances :")
	d.trackerLines("Tracking instances", d.trackers(b.Name, func(t *config.Tracking) []config.Track { return t.TrackBFDs }))
}
