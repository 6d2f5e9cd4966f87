package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

type trackKind struct {
	word  string
	block string // the block that defines such a tracker; empty for interfaces
	limit int64
	list  func(*Tracking) *[]Track

	old254 bool // 254 used to be a valid weight, and means the limit
}

var (
	trackInterface = trackKind{"interface", "", 253, func(t *Tracking) *[]Track { return &t.TrackInterfaces }, true}
	trackScript    = trackKind{"script", "vrrp_script", 253, func(t *Tracking) *[]Track { return &t.TrackScripts }, true}
	trackFile      = trackKind{"file", "track_file", 254, func(t *Tracking) *[]Track { return &t.TrackFiles }, false}
	trackProcess   = trackKind{"process", "vrrp_track_process", 254, func(t *Tracking) *[]Track { return &t.TrackProcesses }, false}
	trackBFD       = trackKind{"bfd", "bfd_instance", 253, func(t *Tracking) *[]Track { return &t.TrackBFDs }, false}

	trackKinds = []trackKind{trackInterface, trackScript, trackFile, trackProcess, trackBFD}
)

// trackLine reads NAME [weight N [reverse|noreverse]].
func trackLine(kind trackKind) setter {
	return func(d *decoder, l *stmt) {
		owner := &Tracking{}
		if d.group != nil {
			owner = &d.group.Tracking
		} else if d.inst != nil {
			owner = &d.inst.Tracking
		}
		list := kind.list(owner)
		if kind.word == "interface" && !d.iface(l, l.key) {
			return
		}
		t := Track{Name: l.key.Text, Pos: l.key.Pos}
		if kind.word != "interface" {
			t.Name = nameOf(t.Name)
		}
		for _, o := range *list {
			if o.Name == t.Name {
				d.fail(l, fmt.Sprintf("%s is tracked twice, the second is ignored", t.Name), "first at "+o.Pos.String())
				return
			}
		}
		if !d.trackWeight(l, kind, &t) {
			return
		}
		*list = append(*list, t)
		if _, defined := d.names[blockName{kind.block, t.Name}]; kind.block != "" && !defined {
			d.early = append(d.early, earlyRef{kind.block, t, d.path(1), l.kw.Name})
		}
	}
}

// trackWeight reads the words after the name, and reports whether the line is usable.
func (d *decoder) trackWeight(l *stmt, kind trackKind, t *Track) bool {
	if len(l.args) == 0 {
		return true
	}
	hint := fmt.Sprintf("weight N, -%d to %d, then reverse or nothing", kind.limit, kind.limit)
	if w := l.args[0]; w.Text != "weight" {
		return d.failAt(l, w, fmt.Sprintf("%q is unknown, the line is ignored", printable(w.Text)), hint)
	}
	if len(l.args) == 1 {
		return d.failAt(l, l.args[0], "weight has no value, the line is ignored", fmt.Sprintf("weight N, -%d to %d", kind.limit, kind.limit))
	}
	switch v := l.args[1]; {
	case kind.old254 && (v.Text == "254" || v.Text == "-254"):
		t.Weight, t.HasWeight = map[string]int{"254": 253, "-254": -253}[v.Text], true
		d.failAt(l, v, fmt.Sprintf("%s is out of range, %d is used", v.Text, t.Weight), rangeHint(-kind.limit, kind.limit))
	default:
		t.HasWeight = numberTo(d, l, v, -kind.limit, kind.limit, &t.Weight)
	}
	if len(l.args) == 2 {
		return true
	}
	switch w := l.args[2]; {
	case w.Text == "reverse", w.Text == "noreverse" && kind.word != "interface":
		t.Reverse, t.HasReverse = w.Text == "reverse", true
	case kind.word == "file", kind.word == "bfd":
		return d.failAt(l, w, fmt.Sprintf("%q is unknown, the line is ignored", printable(w.Text)), hint)
	default:
		d.failAt(l, w, fmt.Sprintf("%q is unknown", printable(w.Text)), hint)
	}
	return true
}

type earlyRef struct {
	block         string
	track         Track
	path, keyword string
}

// checkEarly reports trackers that are defined after the line that names them. keepmesh accepts
// that, but keepalived 2.2.7 does not find them.
func (d *decoder) checkEarly() {
	for _, e := range d.early {
		if at, defined := d.names[blockName{e.block, e.track.Name}]; defined {
			d.report(e.track.Pos, divergent, General, e.path, e.keyword,
				fmt.Sprintf("%s %s is defined later, keepalived 2.2.7 does not track it", e.block, printable(e.track.Name)), "move the block at "+at.String()+" before this one")
		}
	}
}

func beginScript(d *decoder, s *stmt) {
	d.scr = &Script{Pos: s.key.Pos, Interval: time.Second, Rise: 1, Fall: 1}
	d.scr.Name = nameOf(d.begin(s, &d.scr.Block))
}

// begin opens a block and returns its name. A block without a name is skipped.
func (d *decoder) begin(s *stmt, b *Block) string {
	t, ok := d.need(s, 0)
	if ok && t.Text == "" {
		d.problemAt(t.Pos, Error, OursOnly, s.kw.Name, "has an empty name, it is ignored", s.kw.Name+" NAME { ... }")
	}
	d.skip, d.opened = t.Text == "", b
	return t.Text
}

func scriptCommand(d *decoder, s *stmt) { d.command(s, s.arg(1).Pos, &d.scr.Spec) }

// command reads a command whose user is set by a separate statement. at is the position of a user
// that is given here and ignored. pushed_commands is applied later, to the whole check.
func (d *decoder) command(s *stmt, at Pos, to *ScriptSpec) {
	if sp, ok := d.uncheckedScriptArg(s); ok {
		if sp.User != "" {
			d.problemAt(at, Warning, OursOnly, s.kw.Name, "everything after the first word is ignored", fmt.Sprintf("quote the whole command: %s \"%s ...\"", s.kw.Name, printable(ProgramLabel(sp.Args[0]))))
		}
		sp.User, sp.Group = to.User, to.Group
		*to = *sp
	}
}

// scriptWeight reads a script's weight. An excessive weight is kept, because the priority is
// clamped instead.
func scriptWeight(d *decoder, s *stmt, t Token) {
	n, ok := d.number(s, t, -253, 253)
	if !ok {
		var err error
		if n, err = strconv.ParseInt(t.Text, 10, 32); err != nil {
			return
		}
	}
	d.scr.Weight = int(n)
	d.reversed(s, &d.scr.Reverse)
}

// scriptInterval reads a number of seconds, and turns 0 into 1.
func scriptInterval(f field[time.Duration]) codec {
	return always(f, secsText, withValue(func(d *decoder, s *stmt, t Token) {
		v, ok := d.seconds(s, t, time.Second, 0, maxSeconds)
		if !ok {
			n, ok := leadingNumber(t.Text)
			if !ok || n < 0 || n > maxSeconds {
				return
			}
			v = time.Duration(n) * time.Second
		}
		if v == 0 {
			d.warn(s, "0 becomes 1", "must be greater than 0")
			v = time.Second
		}
		if v%time.Second != 0 || strings.Contains(t.Text, ".") {
			d.unlessBuiltIn(func() {
				d.problemAt(s.key.Pos, d.divergentBefore(releaseWithFractions), d.code(s), s.kw.Name,
					t.Text+" is not a whole number of seconds, which keepalived up to 2.3.1 rejects", "newer versions and keepmesh accept it")
			})
		}
		*f(d) = v
	}))
}

func endScript(d *decoder) {
	s := d.scr
	d.endURLCheck(s)
	if len(s.Spec.Args) == 0 && !s.BuiltIn() {
		if s.Has("url") {
			d.problemAt(d.closed, Error, General, "url", "is not valid, the vrrp_script is removed", "correct the url")
			return
		}
		d.problemAt(d.closed, Error, General, "script", "is missing, the vrrp_script is removed", `script "COMMAND", or url URL`)
		return
	}
	keep(d, &d.cfg.Scripts, s, "vrrp_script", s.Name, s.Pos)
}

// keep appends a finished block to its list, unless its name is already taken.
func keep[T any](d *decoder, list *[]*T, x *T, kind, name string, at Pos) {
	if first, ok := d.define(kind, Token{Text: name, Pos: at}); ok {
		*list = append(*list, x)
	} else {
		d.problemAt(at, Error, General, kind, name+" is already defined, this one is ignored", "first defined at "+first.String())
	}
}

func beginProcess(d *decoder, s *stmt) {
	d.proc = &TrackProcess{Pos: s.key.Pos, Quorum: 1, QuorumMax: math.MaxInt}
	d.proc.Name = nameOf(d.begin(s, &d.proc.Block))
}

func processCommand(d *decoder, s *stmt, _ Token) {
	if len(d.proc.Process) > 0 {
		d.fail(s, "is given twice, this one is ignored", "")
		return
	}
	d.proc.Process = s.words()
	if len(s.args) == 1 && s.args[0].Quoted {
		d.proc.Process, _ = SplitCommand(s.args[0].Text)
	}
}

func paramMatch(d *decoder, s *stmt) {
	d.proc.FullCommand, d.proc.Match = true, ParamExact
	if len(s.args) > 0 {
		named(func(d *decoder) *ParamMatch { return &d.proc.Match }, "initial, partial or nothing", map[string]ParamMatch{"initial": ParamInitial, "partial": ParamPartial})(d, s)
	}
}

func processDelay(d *decoder, s *stmt, t Token) {
	if v, ok := d.seconds(s, t, time.Second, 0.000001, 3600); ok {
		d.proc.TerminateDelay, d.proc.ForkDelay = v, v
	}
}

func endProcess(d *decoder) {
	p := d.proc
	if len(p.Process) == 0 {
		if !p.Has("process") {
			d.problemAt(d.closed, Error, General, "process", "is missing, the vrrp_track_process is removed", "process PATH")
		}
		return
	}
	if len(p.Process) > 1 {
		p.FullCommand = true
		if p.Match == ParamNone {
			p.Match = ParamExact
		}
	}
	keep(d, &d.cfg.TrackProcesses, p, "vrrp_track_process", p.Name, p.Pos)
}

// processQuorum and processQuorumMax ignore a value that would make the range empty.
func processQuorum(d *decoder, s *stmt, t Token) {
	n, ok := d.number(s, t, 1, 65535)
	switch {
	case !ok:
	case int(n) > d.proc.QuorumMax:
		d.failAt(s, t, fmt.Sprintf("%d is above quorum_max %d, it is ignored", n, d.proc.QuorumMax), "")
	default:
		d.proc.Quorum = int(n)
	}
}

// processQuorumMax reads quorum_max. 0 requires that no such process runs.
func processQuorumMax(d *decoder, s *stmt, t Token) {
	n, ok := d.number(s, t, 0, 65535)
	switch {
	case !ok:
	case int(n) < d.proc.Quorum && (n > 0 || d.proc.Quorum > 1):
		d.failAt(s, t, fmt.Sprintf("%d is below quorum %d, it is ignored", n, d.proc.Quorum), "")
	default:
		d.proc.QuorumMax = int(n)
		d.proc.Quorum = min(int(n), max(d.proc.Quorum, 1))
	}
}

func beginTrackFile(d *decoder, s *stmt) {
	d.tf = &TrackFile{Pos: s.key.Pos, Weight: 1}
	d.tf.Name = nameOf(d.begin(s, &d.tf.Block))
}

func trackedPath(d *decoder, s *stmt, t Token) {
	if d.tf.Path != "" {
		d.fail(s, "is given twice, this one is ignored", "the first is "+d.tf.Path)
		return
	}
	d.tf.Path = t.Text
}

func initFile(d *decoder, s *stmt) {
	d.tf.Init = true
	for _, t := range s.args {
		switch {
		case t.Text == "overwrite":
			d.tf.Overwrite = true
		case strings.HasPrefix(t.Text, "+"):
			d.failAt(s, t, fmt.Sprintf("%q is unknown", printable(t.Text)), "a number, overwrite or nothing")
		default:
			numberTo(d, s, t, -254, 254, &d.tf.InitValue)
		}
	}
}

func endTrackFile(d *decoder) {
	f := d.tf
	if f.Path == "" {
		d.problemAt(d.closed, Error, General, "file", "is missing, the track_file is removed", "file PATH")
		return
	}
	if f.Init {
		at, _ := f.At("init_file")
		f.Init = d.allowed(writesState, f.Path, at, d.path(0), "init_file")
	}
	keep(d, &d.cfg.TrackFiles, f, "track_file", f.Name, f.Pos)
}

func beginBFD(d *decoder, s *stmt) {
	d.bfd = &BFD{
		Pos: s.key.Pos, MinRx: 10 * time.Millisecond, MinTx: 10 * time.Millisecond,
		IdleTx: time.Second, Multiplier: 5,
	}
	d.bfd.Name = nameOf(d.begin(s, &d.bfd.Block))
	if d.skip {
		return
	}
	if d.skip = len(d.bfd.Name) > 31; d.skip {
		d.failAt(s, s.args[0], "name is too long", "at most 31 characters")
	} else if first, ok := d.define("bfd_instance", s.args[0]); !ok {
		d.fail(s, fmt.Sprintf("%s is already defined", d.bfd.Name), "first defined at "+first.String())
		d.skip = true
	}
}

func endBFD(d *decoder) {
	b := d.bfd
	switch {
	case !b.Neighbor.IsValid():
		d.problemAt(d.closed, Error, General, "neighbor_ip", "is missing, the bfd_instance is removed", "neighbor_ip ADDRESS")
		return
	case b.Source.IsValid() && b.Source.Is4() != b.Neighbor.Is4():
		d.problemAt(d.closed, Error, General, "source_ip", "is not of neighbor_ip's family, the bfd_instance is removed", "")
		return
	}
	for _, o := range d.cfg.BFDs {
		if o.Neighbor == b.Neighbor && (o.Source == b.Source || !o.Source.IsValid() || !b.Source.IsValid()) {
			d.problemAt(d.closed, Error, General, "neighbor_ip", fmt.Sprintf("%s is the neighbour of %s already, the bfd_instance is removed", b.Neighbor, o.Name), "one session for each pair of addresses")
			return
		}
	}
	if b.TTL == 0 {
		if b.TTL = 255; b.Neighbor.Is6() {
			b.TTL = 64
		}
	}
	d.cfg.BFDs = append(d.cfg.BFDs, b)
}
