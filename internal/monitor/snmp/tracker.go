package snmp

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// trackTables are the tables of trackers below K.2: of instances, and of sync groups. Their
// columns begin at 2; those of tracked interfaces at 1, against the MIB.
var trackTables = []struct {
	instance, group, first uint32
	list                   func(*config.Tracking) []config.Track
}{
	{4, 14, 1, func(t *config.Tracking) []config.Track { return t.TrackInterfaces }},
	{5, 15, 2, func(t *config.Tracking) []config.Track { return t.TrackScripts }},
	{fileTable, 16, 2, func(t *config.Tracking) []config.Track { return t.TrackFiles }},
	{17, 19, 2, func(t *config.Tracking) []config.Track { return t.TrackBFDs }},
	{20, 22, 2, func(t *config.Tracking) []config.Track { return t.TrackProcesses }},
}

// For tracked files keepalived reports the file's own weight, ignoring that of the track_file line.
const fileTable = 12

func (s *scope) trackers() {
	var own, groups []config.Tracking
	for _, i := range s.Model.Instances {
		own = append(own, s.Tracking(i))
	}
	for _, g := range s.Model.SyncGroups {
		groups = append(groups, s.GroupTracking(g))
	}
	weights := map[string]int{}
	for _, f := range s.Model.TrackFiles {
		weights[f.Name] = f.Weight
	}
	for _, l := range trackTables {
		for table, of := range map[uint32][]config.Tracking{l.instance: own, l.group: groups} {
			var rows indexed[config.Track]
			for n := range of {
				rows.add(n+1, l.list(&of[n])...)
			}
			for n := range rows.rows {
				if l.instance == fileTable {
					rows.rows[n].Weight = weights[rows.rows[n].Name]
				}
			}
			add(s.t, keepalived.Add(2, table, 1), rows.at, rows.rows, []cell[config.Track]{
				{l.first, func(x *config.Track) value { return text(x.Name) }},
				{l.first + 1, func(x *config.Track) value { return integer(x.Weight) }},
				{l.first + 2, func(x *config.Track) value { return yes(x.Reverse) }},
			})
		}
	}
	s.scripts()
	s.files()
	s.sessions()
	s.processes()
}

// kept omits the trackers that no instance uses, as keepalived does.
func kept[T any](s *scope, all []T, name func(T) string, list func(*config.Tracking) []config.Track) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !s.Tracked(name(x), list) })
}

func (s *scope) scripts() {
	rows := kept(s, s.Model.Scripts, func(x *config.Script) string { return x.Name },
		func(t *config.Tracking) []config.Track { return t.TrackScripts })
	result := func(x *config.Script) int {
		switch s.TrackerState("script:" + x.Name) {
		case ipc.TrackerDown:
			return 2
		case ipc.TrackerUnknown:
			return phrase.Either(x.InitFail, 5, 1)
		}
		return 3
	}
	micro := func(t time.Duration) value { return gauge(t.Microseconds()) }
	add(s.t, keepalived.Add(2, 9, 1), numbered(len(rows)), rows, []cell[*config.Script]{
		{2, func(x **config.Script) value { return text((*x).Name) }},
		{3, func(x **config.Script) value { return text(s.CheckCommand(*x)) }},
		{4, func(x **config.Script) value { return integer(secondsOf((*x).Interval)) }},
		{5, func(x **config.Script) value { return integer((*x).Weight) }},
		{6, func(x **config.Script) value { return integer(result(*x)) }},
		{7, func(x **config.Script) value { return gauge((*x).Rise) }},
		{8, func(x **config.Script) value { return gauge((*x).Fall) }},
		{9, func(x **config.Script) value { return yes((*x).Reverse) }},
		{10, func(x **config.Script) value {
			return optionalText(phrase.Either((*x).BuiltIn(), "", s.program(&(*x).Spec)))
		}},
		{11, func(x **config.Script) value { return micro((*x).Interval) }},
		{12, func(x **config.Script) value { return micro(phrase.Either((*x).Has("timeout"), (*x).Timeout, 0)) }},
	})
}

// program is the file that a script runs; absent for none.
func (s *scope) program(x *config.ScriptSpec) string {
	first, _, _ := strings.Cut(s.Command(x), "' '")
	return strings.Trim(first, "'")
}

func (s *scope) files() {
	rows := kept(s, s.Model.TrackFiles, func(x *config.TrackFile) string { return x.Name },
		func(t *config.Tracking) []config.Track { return t.TrackFiles })
	add(s.t, keepalived.Add(2, 13, 1), numbered(len(rows)), rows, []cell[*config.TrackFile]{
		{2, func(x **config.TrackFile) value { return text((*x).Name) }},
		{3, func(x **config.TrackFile) value { return text((*x).Path) }},
		{4, func(x **config.TrackFile) value { return integer(s.FileValue((*x).Name)) }},
		{5, func(x **config.TrackFile) value { return integer((*x).Weight) }},
		{6, func(x **config.TrackFile) value { return yes((*x).Reverse) }},
	})
}

func (s *scope) sessions() {
	rows := slices.DeleteFunc(slices.Clone(s.Model.BFDs), func(b *config.BFD) bool { return !b.ForVRRP() })
	add(s.t, keepalived.Add(2, 18, 1), numbered(len(rows)), rows, []cell[*config.BFD]{
		{2, func(x **config.BFD) value { return text((*x).Name) }},
		{3, func(x **config.BFD) value {
			return integer(phrase.Either(s.TrackerState("bfd:"+(*x).Name) == ipc.TrackerUp, 1, 0))
		}},
		{4, func(x **config.BFD) value { return integer((*x).Weight) }},
		{5, func(x **config.BFD) value { return yes((*x).Reverse) }},
	})
}

func (s *scope) processes() {
	rows := s.Model.TrackProcesses
	match := map[config.ParamMatch]int{config.ParamExact: 1, config.ParamPartial: 2, config.ParamInitial: 3}
	micro := func(t time.Duration) value { return gauge(t.Microseconds()) }
	add(s.t, keepalived.Add(2, 21, 1), numbered(len(rows)), rows, []cell[*config.TrackProcess]{
		{2, func(x **config.TrackProcess) value { return text((*x).Name) }},
		{3, func(x **config.TrackProcess) value { return when(len((*x).Process) > 0, text((*x).Process[0])) }},
		{4, func(x **config.TrackProcess) value { return text(strings.Join((*x).Process[1:], " ")) }},
		{5, func(x **config.TrackProcess) value { return integer(match[(*x).Match]) }},
		{6, func(x **config.TrackProcess) value { return integer((*x).Weight) }},
		{7, func(x **config.TrackProcess) value { return yes((*x).Reverse) }},
		{8, func(x **config.TrackProcess) value { return gauge((*x).Quorum) }},
		{9, func(x **config.TrackProcess) value {
			return integer(phrase.Either((*x).QuorumMax == math.MaxInt, -1, (*x).QuorumMax))
		}},
		{10, func(x **config.TrackProcess) value { return micro((*x).ForkDelay) }},
		{11, func(x **config.TrackProcess) value { return micro((*x).TerminateDelay) }},
		{12, func(x **config.TrackProcess) value { return yes((*x).FullCommand) }},
		{13, func(x **config.TrackProcess) value { n, _ := s.Processes(*x); return integer(n) }},
		{14, func(x **config.TrackProcess) value { return yes(s.TrackerState("process:"+(*x).Name) == ipc.TrackerUp) }},
	})
}
