package takeover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/effects"
)

// requestTimeout limits the wait for the daemon.
const requestTimeout = 5 * time.Second

// pushedVersion is the version of the cluster's configuration that this node runs.
type pushedVersion struct {
	number uint64 // 0 if the node runs its own file
	text   config.Source
	nodeID string // selects the @id lines
	// chosen has the interfaces that the daemon has chosen for subnets; nil if it does not run.
	chosen map[string]string

	keepalivedID string         // selects them in keepalived's file; empty for the host name
	keepalived   config.Release // the version that would read that file
}

// activeVersion asks the daemon for the pushed version, or reads data_dir if the daemon cannot tell.
func activeVersion(ctx context.Context, c *client.Client) (pushedVersion, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if now, err := c.Configs(ctx); err == nil {
		if now.Runs.Version == 0 {
			return pushedVersion{}, nil
		}
		if b, err := c.ConfigText(ctx, now.Runs.Version); err == nil {
			v := pushedVersion{number: now.Runs.Version, text: b, nodeID: config.ReadingID(b, now.IDOf(now.Node), "", now.Members...)}
			if model := v.model(); model != nil && model.HasSubnets() {
				s, _ := c.Status(ctx) // without it, the host's addresses decide
				v.chosen = s.Config.Interfaces
			}
			return v, nil
		}
	}
	m, _ := config.LoadMesh(config.DefaultMeshFile)
	if m == nil {
		return pushedVersion{}, nil
	}
	disk := configstore.In(m.DataDir)
	t, err := disk.Choose(config.DefaultFile)
	if err != nil {
		return pushedVersion{}, fmt.Errorf("cannot read the active configuration (%w); --anyway switches without comparing it", err)
	}
	nodeID := config.ReadingID(t.Source, m.NodeName, disk.ReadAs(), disk.Others()...)
	return pushedVersion{number: t.Mark.Version, text: t.Source, nodeID: nodeID}, nil
}

// model returns the version as this host runs it, or nil if it cannot be read.
func (v pushedVersion) model() *config.Config {
	c, _ := config.Load(v.text, config.Options{NodeID: v.nodeID, Chosen: v.chosen, Addresses: config.Machine().Addresses})
	return c
}

// worksAsWritten reports whether the version is a single file that keepalived, which matches @id
// lines against the host name, reads as this node does.
func (v pushedVersion) worksAsWritten() bool {
	if v.number == 0 {
		return false
	}
	ours, _ := config.Load(v.text, config.Options{NodeID: v.nodeID})
	theirs, problems := config.Load(v.text, config.Options{NodeID: v.keepalivedID, Keepalived: v.keepalived})
	isMisread := func(p config.Problem) bool { return changesArguments(p) || p.Kind == config.KindExtension }
	if ours == nil || theirs == nil || slices.ContainsFunc(problems, isMisread) || checkBuiltIns(theirs) != nil || theirs.HasSubnets() {
		return false
	}
	_, limits := ours.ForKeepalived()
	isOneFile := len(ours.Bundle.Files) == 1 && !strings.Contains(ours.Bundle.Files[0].Text, "include") // a wildcard may match here
	return len(limits) == 0 && isOneFile && len(config.Diff(ours, theirs)) == 0
}

// changesArguments reports whether the problem is a script to which keepalived would give other arguments.
func changesArguments(p config.Problem) bool { return p.Kind == config.KindScriptEscapes && p.Diverges }

// load returns the configuration that keepmesh runs, which without a pushed version is the file. It
// returns nil if that cannot be read.
func (v pushedVersion) load(file string) *config.Config {
	source, nodeID := v.text, v.nodeID
	if v.number == 0 {
		source, nodeID = config.File(file), v.keepalivedID
	}
	c, _ := config.Load(source, config.Options{NodeID: nodeID, Chosen: v.chosen, Addresses: config.Machine().Addresses})
	return c
}

const maxListedChanges = 10

// checkExported fails if keepalived would not run the pushed version from file, and lists the differences.
func checkExported(w io.Writer, v pushedVersion, file string) error {
	if st, err := os.Stat(file); err != nil || st.Size() == 0 {
		return fmt.Errorf("keepalived has no configuration here; write %s, then run this again", file)
	}
	own, problems := config.Load(config.File(file), config.Options{NodeID: v.keepalivedID, Keepalived: v.keepalived})
	if own == nil {
		return fmt.Errorf("%s; correct that, then run this again", problems[0])
	}
	err := checkBuiltIns(own)
	if own.HasSubnets() {
		err = errors.New("keepalived cannot find an interface by its subnet")
	}
	if at := slices.IndexFunc(problems, changesArguments); at >= 0 {
		err = fmt.Errorf("keepalived %s would give the script at %s other arguments", v.keepalived, problems[at].Pos)
	}
	if err != nil {
		return fmt.Errorf("nothing was done because %w. Correct that and run this again, or add --anyway", err)
	}
	if v.number == 0 {
		return nil
	}
	pushed := v.model()
	if pushed == nil {
		return fmt.Errorf("cannot read version %d; --anyway switches without comparing it", v.number)
	}
	if !writeSwitch(w, file, withScriptsOf(own, pushed), own) {
		return nil
	}
	return fmt.Errorf("nothing was done because %s would differ from the pushed version %d, even as an export. To accept the changes, add --anyway", file, v.number)
}

// checkBuiltIns fails if keepalived would lose a built-in check, or could not run its script.
func checkBuiltIns(c *config.Config) error {
	for _, s := range c.Scripts {
		if !s.BuiltIn() {
			continue
		}
		if len(s.Spec.Args) == 0 {
			return fmt.Errorf("keepalived would drop the check %q, which has a url but no script", s.Name)
		}
		for _, program := range s.Check.Programs() {
			if _, err := exec.LookPath(program); err != nil && strings.Contains(s.Spec.Line, program) {
				return fmt.Errorf("the check %q needs %s, which you must install first", s.Name, program)
			}
		}
	}
	return nil
}

// withScriptsOf returns a pushed version with the adaptations that keepalived's file may have: a
// script for each built-in check, and intervals in whole seconds.
func withScriptsOf(own, pushed *config.Config) *config.Config {
	adapted, _ := pushed.ForKeepalived()
	if own.Global.ScriptSecurity == pushed.Global.ScriptSecurity {
		adapted.Global.ScriptSecurity = own.Global.ScriptSecurity
	}
	byName := map[string]*config.Script{}
	for _, s := range own.Scripts {
		byName[s.Name] = s
	}
	for n, s := range adapted.Scripts {
		theirs, original := byName[s.Name], pushed.Scripts[n]
		if theirs == nil {
			continue
		}
		isSameCheck := !theirs.BuiltIn() || reflect.DeepEqual(theirs.Check, s.Check)
		if s.BuiltIn() && isSameCheck {
			s.Spec = theirs.Spec
		}
		if theirs.Interval == original.Interval && theirs.Timeout == original.Timeout {
			s.Interval, s.Timeout = theirs.Interval, theirs.Timeout
		}
	}
	return adapted
}

// checkStoredVersion fails if keepmesh would run a pushed version that differs from keepalived's
// file, as on a host that went back to keepalived for a while. It lists the differences.
func checkStoredVersion(w io.Writer, v pushedVersion, file string) error {
	if v.number == 0 {
		return nil
	}
	pushed := v.model()
	own, _ := config.Load(config.File(file), config.Options{NodeID: v.keepalivedID})
	if pushed == nil || own == nil {
		return fmt.Errorf("cannot compare %s with the pushed version %d; --anyway switches without comparing them", file, v.number)
	}
	if !writeSwitch(w, fmt.Sprintf("the pushed version %d", v.number), own, withScriptsOf(own, pushed)) {
		return nil
	}
	return fmt.Errorf("nothing was done because keepmesh would run the pushed version %d instead of %s. "+
		"To keep the file, run `keepmesh config detach` on this host first; to accept the changes, add --anyway", v.number, file)
}

// writeSwitch lists what a switch to the named configuration changes, and reports whether it changes anything.
func writeSwitch(w io.Writer, name string, from, to *config.Config) bool {
	keywords := config.Keywords() // keepalived does not need keepmesh's own keywords
	changes := slices.DeleteFunc(config.Diff(from, to), func(c config.Change) bool {
		return c.IsRequoting() || slices.ContainsFunc(keywords, func(k config.Keyword) bool { return k.Ours && k.Name == strings.TrimPrefix(c.Keyword, "#keepmesh: ") })
	})
	if len(changes) == 0 {
		return false
	}
	fmt.Fprintf(w, "Switching to %s would change:\n", name)
	for _, c := range changes[:min(len(changes), maxListedChanges)] {
		fmt.Fprintln(w, "  "+effects.Hidden(c).String())
	}
	if more := len(changes) - maxListedChanges; more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
	return true
}
