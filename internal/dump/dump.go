package dump

import (
	"bufio"
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Env describes the host for a dump. The zero value is usable: names are empty, users are root, and
// no interface is listed.
type Env struct {
	// Hostname is the default for router_id, smtp_helo_name and the domain of
	// notification_email_from.
	Hostname string
	// Username is the default local part of notification_email_from; empty means root.
	Username string
	// Location is the time zone of the dump; nil means time.Local.
	Location *time.Location
	// Interfaces are the host's, in the order of their indexes.
	Interfaces []Interface
	// Carrier returns the interface that carries an address of an instance. If it is nil or returns
	// "", the configuration decides.
	Carrier func(instance string, a netip.Prefix) string
	// User looks up the IDs of a script's user and group, and returns false for an unknown user. An
	// empty group means the user's own. If User is nil, every user is 0:0.
	User func(user, group string) (uid, gid uint32, ok bool)
	// Executable returns the path that keepalived would run for the first word of a script, after
	// searching PATH and following links. It returns "" if the script cannot run, and the dump then
	// omits it, as keepalived does. If Executable is nil, the word is used as written.
	Executable func(path string) string
	// FileValue returns the last value of a track_file. It may be nil.
	FileValue func(name string) int64
	// Process returns the count of a vrrp_track_process, and whether a change is waiting for its
	// delay. It may be nil.
	Process func(name string) (count int, changing bool)
}

// Data writes keepalived.data, the configuration and state of the VRRP instances.
func Data(w io.Writer, c *config.Config, s *ipc.Snapshot, env Env) error {
	d := newDumper(w, c, s, env)
	d.globals()
	d.under("------< Gratuitous ARP delays >------", each(d.gapGroups(), d.garpGroup))
	d.statics()
	d.under("------< VRRP Topology >------", each(c.Instances, d.instance))
	d.under("------< VRRP Sockpool >------", d.sockets)
	d.under("------< VRRP Sync groups >------", each(c.SyncGroups, d.group))
	d.under("------< VRRP Scripts >------", each(c.Scripts, d.script))
	d.under("------< VRRP Track files >------", each(c.TrackFiles, d.trackFile))
	d.under("------< VRRP Track processes >------", each(c.TrackProcesses, d.trackProcess))
	d.under("------< VRRP Track BFDs >------", each(c.BFDs, d.trackBFD))
	d.under("------< Interfaces >------", d.interfaces)
	return d.flush()
}

// Parent writes keepalived_parent.data, the global definitions as keepalived's parent process has
// them: without interfaces or the defaults that instances fill in, but with the startup and
// shutdown scripts.
func Parent(w io.Writer, c *config.Config, env Env) error {
	d := newDumper(w, c, nil, env)
	d.by = parent
	d.globals()
	return d.flush()
}

// process identifies one of keepalived's processes. Each dumps its own view of the global
// definitions.
type process byte

const (
	vrrp process = iota
	parent
	checker
)

// dumper writes one file. Write errors are kept by the bufio.Writer and come out of flush.
type dumper struct {
	*Facts
	w     *bufio.Writer
	by    process
	title string // written before the next line
}

func newDumper(w io.Writer, c *config.Config, s *ipc.Snapshot, env Env) *dumper {
	return &dumper{Facts: NewFacts(c, s, env), w: bufio.NewWriter(w)}
}

func (d *dumper) flush() error {
	if err := d.w.Flush(); err != nil {
		return fmt.Errorf("writing a dump: %w", err)
	}
	return nil
}

func (d *dumper) line(format string, args ...any) {
	d.w.WriteString(d.title)
	d.title = ""
	fmt.Fprintf(d.w, format+"\n", args...)
}

// under writes the output of f below a title, and omits the title if there is no output.
func (d *dumper) under(title string, f func()) {
	above := d.title
	d.title += title + "\n"
	if f(); d.title != "" {
		d.title = above
	}
}

// each returns a function that calls f for every element.
func each[T any](list []T, f func(T)) func() {
	return func() {
		for _, x := range list {
			f(x)
		}
	}
}

// when writes a line if the condition holds.
func (d *dumper) when(there bool, format string, args ...any) {
	if there {
		d.line(format, args...)
	}
}

// given writes a line with a value, unless that is empty.
func (d *dumper) given(format, value string) { d.when(value != "", format, value) }

func (d *dumper) list(heading string, lines []string) {
	d.under(heading, each(lines, func(l string) { d.line("     %s", l) }))
}

func texts[T any](list []T, text func(*T) string) []string {
	var out []string
	for n := range list {
		out = append(out, text(&list[n]))
	}
	return out
}

// FileValue is the last number read from a track_file.
func (f *Facts) FileValue(name string) int64 {
	if f.env.FileValue == nil {
		return 0
	}
	return f.env.FileValue(name)
}

// stamp writes a time as keepalived does: seconds, microseconds and the same in a layout like
// that of ctime(3). The zero time is the epoch.
func (d *dumper) stamp(t time.Time, layout string) string {
	sec, usec := epoch(t)
	return fmt.Sprintf("%d.%06d (%s)", sec, usec, time.Unix(sec, usec*1000).In(d.env.Location).Format(layout))
}

// timeLayout is the layout of most times.
const timeLayout = "Mon Jan _2 15:04:05.000000 2006"

func epoch(t time.Time) (sec, usec int64) {
	if t.IsZero() {
		return 0, 0
	}
	return t.Unix(), int64(t.Nanosecond() / 1000)
}

// Command returns a script in keepalived's quoting. It returns "" for none, and for one that cannot
// run, which keepalived drops. A leading redirection, which only tests for a file, is not quoted.
func (f *Facts) Command(s *config.ScriptSpec) string {
	if !f.runs(s) {
		return ""
	}
	var b strings.Builder
	for n, a := range s.Args {
		switch {
		case n > 0:
			b.WriteString(" '" + a + "'")
		case strings.HasPrefix(a, "<"), strings.HasPrefix(a, ">"):
			b.WriteString(a)
		default:
			if f.env.Executable != nil {
				a = f.env.Executable(a)
			}
			b.WriteString("'" + a + "'")
		}
	}
	return b.String()
}

// CheckCommand is Command for a vrrp_script. A built-in check has its URL there, without the query.
func (f *Facts) CheckCommand(s *config.Script) string {
	if s.BuiltIn() {
		return "'" + s.Check.Redacted() + "'"
	}
	return f.Command(&s.Spec)
}

// owner returns the IDs that a script runs with.
func (f *Facts) owner(s *config.ScriptSpec) (uid, gid uint32) {
	if s.User == "" {
		uid, gid, _ = f.defaultOwner()
	} else {
		uid, gid, _ = f.lookup(s.User, s.Group)
	}
	return uid, gid
}

// defaultOwner returns script_user, else keepalived_script if that exists, else root. It returns
// false if script_user does not exist, or enable_script_security rules out root.
func (f *Facts) defaultOwner() (uid, gid uint32, ok bool) {
	if u := f.c.Global.ScriptUser; u != "" {
		return f.lookup(u, f.c.Global.ScriptGroup)
	}
	if uid, gid, ok = f.lookup("keepalived_script", ""); ok && f.env.User != nil {
		return uid, gid, ok
	}
	return 0, 0, f.env.User == nil || !f.c.Global.ScriptSecurity
}

func (f *Facts) lookup(user, group string) (uid, gid uint32, ok bool) {
	if f.env.User == nil {
		return 0, 0, true
	}
	return f.env.User(user, strings.TrimPrefix(group, ":"))
}

// runs reports whether a script can run. keepalived drops the others.
func (f *Facts) runs(s *config.ScriptSpec) bool {
	if s != nil && s.User != "" {
		if _, _, ok := f.lookup(s.User, s.Group); !ok {
			return false
		}
	}
	if s == nil || f.env.Executable == nil || len(s.Args) == 0 {
		return s != nil
	}
	word := s.Args[0]
	return strings.HasPrefix(word, "<") || strings.HasPrefix(word, ">") || f.env.Executable(word) != ""
}

// runner writes a script's purpose, command and owner, followed by more.
func (d *dumper) runner(what string, s *config.ScriptSpec, more string) {
	if d.runs(s) {
		uid, gid := d.owner(s)
		d.line("%s script = %s, uid:gid %d:%d%s", what, d.Command(s), uid, gid, more)
	}
}

// notifier is a notify script with its labels in keepalived.data and keepalived.json.
type notifier struct {
	state, field string
	script       *config.ScriptSpec
}

func notifiers(n *config.Notify) []notifier {
	return []notifier{
		{"Backup", "script_backup", n.Backup}, {"Master", "script_master", n.Master}, {"Fault", "script_fault", n.Fault}, {"Stop", "script_stop", n.Stop},
		{"Deleted", "script_deleted", n.Deleted}, {"Generic", "script", n.Any}, {"Master rx lower pri", "script_master_rx_lower_pri", n.MasterRxLowerPri},
	}
}

func (d *dumper) notify(n *config.Notify) {
	for _, x := range notifiers(n) {
		d.runner("   "+x.state+" state transition", x.script, "")
	}
}

func seconds(t time.Duration) int64 { return int64(t / time.Second) }

// inSeconds includes fractions of a second, as newer keepalived releases do. 2.2.7 would show an
// interval of 0.2 s as 0.
func inSeconds(t time.Duration) string {
	if part := t % time.Second; part != 0 {
		return fmt.Sprintf("%d.%03d", seconds(t), part.Milliseconds())
	}
	return strconv.FormatInt(seconds(t), 10)
}

func toggle(p *bool) string {
	if p == nil {
		return "unset"
	}
	return phrase.Either(*p, "on", "off")
}

// general formats as C's %g.
func general(v float64) string { return strconv.FormatFloat(v, 'g', 6, 64) }
