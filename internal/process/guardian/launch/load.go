package launch

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/netif"
)

type loader struct {
	opt         Options
	log         *slog.Logger
	host        string        // the host name, which is read only at startup, as in keepalived
	again       wakeup.Bell   // triggers a reload
	expiry      *time.Timer   // fires when a trial or a detachment ends
	stopWaiting chan struct{} // closing it stops the wait for an unusable file to be fixed
	awaited     []restart.Awaited
	gate        *gateOwner    // nil in the trial of a restart, which attaches no gate
	dataDirs    *dataDirLocks // nil in that trial too
	addresses   addressWatch
	beforeTrial *config.Bundle      // the own file as it ran before the first push; nil once another version is loaded
	separation  *cluster.Separation // why the current load ignores mesh.conf; nil if it does not
	keyLost     bool                // the mesh has been off since startup because the key file is unusable
}

// input is everything that a Version is built from. A startup or a reload reads it from the files
// and the host, and a restart inherits it.
type input struct {
	mesh      *config.Mesh // with the fencing policy that the cluster has agreed on; nil without a mesh
	ownPolicy string       // the fencing policy of mesh.conf
	text      configstore.Text
	node      nodeNames
	readAs    string // the ID for @id lines
	// facts has what is found on the host, and names has iproute2's name files.
	facts, names *facts.Set
	made         []netif.Virtual   // the interfaces that this daemon has created
	chosen       map[string]string // the interfaces that subnets have stood for so far
}

// parsed is the result of reading an input.
type parsed struct {
	model    *config.Config
	problems []config.Problem
	// forWitness is set for a pushed text on a witness. It is written for the interfaces, scripts and
	// users of other hosts, so only its syntax is checked.
	forWitness bool
	alarmNeeds string // see settings.Control.AlarmNeeds
	followed
}

// load implements guardian.Options.Load. Like keepalived, it runs whatever part of the
// configuration is usable. On a reload, an error removes nothing that works; see follow.
func (l *loader) load(running *guardian.Version) (*guardian.Version, error) {
	reload := running != nil
	in, err := l.read(running)
	if err != nil {
		return nil, err
	}
	p, err := l.parse(in, running)
	if err != nil {
		return nil, err
	}
	if in.mesh != nil && in.text.Mark.Version == 0 {
		l.awaitOwn()
	}
	initFiles(p.model.TrackFiles, reload, l.log)
	l.acceptErrors(in, p, running)
	v, err := l.build(in, p)
	if err != nil {
		return nil, err
	}
	if reload && running.Control.InForce.Version != in.text.Mark.Version {
		// If a pushed version changes an instance's virtual router, the new one inherits the state.
		// All nodes switch at the same moment, so no other node can hold the addresses.
		v.VRRP.Inherit(&running.VRRP)
	}
	if !reload && in.mesh != nil {
		l.suspendWaiver()
	}
	l.reportSeparation(in.mesh, v)
	l.recordFence(in.mesh, v)
	return v, nil
}

// read collects the input of a startup or a reload.
func (l *loader) read(running *guardian.Version) (*input, error) {
	mesh, err := l.mesh(running)
	if err != nil {
		return nil, err
	}
	if err := l.claimDataDir(mesh); err != nil {
		return nil, err
	}
	l.keepPushedCommands(mesh)
	ownPolicy, policyIsNew := l.agreedPolicy(mesh, running)
	in := &input{mesh: mesh, ownPolicy: ownPolicy, node: l.names(mesh), facts: facts.New(nil), names: facts.New(nil)}
	meshIsNew := false
	if running != nil {
		meshIsNew = ownPolicy != running.Control.OwnPolicy || !sameMesh(mesh, running.Control.Mesh)
		in.made = virtualsOf(&running.VRRP)
		in.chosen = running.Control.Interfaces
	}
	if in.text, err = l.text(mesh, in.node, running, policyIsNew || togglesStandalone(mesh, running), meshIsNew); err != nil {
		return nil, err
	}
	in.readAs = in.node.in(in.text.Source)
	return in, nil
}

// parse reads the text of an input, and fails if it must not replace the running version.
func (l *loader) parse(in *input, running *guardian.Version) (*parsed, error) {
	machine := in.facts.Machine()
	machine.Names, machine.OwnName = in.names.Names(), l.opt.OwnName
	machine.NodeID, machine.Others, machine.PushedTo = in.readAs, in.node.others, in.text.Mark.PushedTo(in.mesh)
	machine.Chosen, machine.Addresses = in.chosen, l.ownAddresses(in)
	machine.Mesh = in.mesh
	machine.Own = func() []config.HostAddress {
		recorded, _ := recordIn(l.opt.RunDir).read() // empty if there is no record
		return slices.DeleteFunc(slices.Clone(in.facts.Machine().Own()), recorded.hasAdded)
	}
	c, problems := config.Load(in.text.Source, machine)
	forWitness := c != nil && isWitness(in.mesh) && in.text.Mark.Version != 0
	alarmNeeds := ""
	if forWitness {
		l.logWitnessRefusals(problems)
		alarmNeeds = pushedCommandsForAlarm(in, problems)
		problems = config.CheckForWitness(in.text.Source, in.readAs, in.node.others...)
	}
	l.report(problems)
	if c == nil {
		if _, err := in.text.Source.Read(in.text.Source.Main()); errors.Is(err, fs.ErrNotExist) {
			return nil, missingFileError(in.text.Name)
		}
		if config.KeepalivedCode(problems) == ExitNoConfig {
			return nil, fmt.Errorf("%s cannot be used (%s): %w", in.text.Name, first(problems), ErrNoConfig)
		}
		return nil, invalidAt(first(problems), "%s cannot be used (%s)", in.text.Name, first(problems))
	}
	if err := refuseTrial(in.text, problems, running); err != nil {
		return nil, err
	}
	if running != nil && running.Reload.Check {
		if err := l.valid(problems, running.Reload.CheckLog); err != nil {
			return nil, err
		}
	}
	if at := slices.IndexFunc(problems, isFatal); at >= 0 {
		return nil, invalidAt(&problems[at], "%s", problems[at])
	}
	now, err := l.follow(c, withoutRefusals(problems), in, &machine, running)
	return &parsed{model: c, problems: problems, forWitness: forWitness, alarmNeeds: alarmNeeds, followed: now}, err
}

// isFatal reports whether keepalived stops at a problem.
func isFatal(p config.Problem) bool {
	return p.Code == config.Fatal || p.Code == config.MissingArgument || p.Code == config.NoConfigFile
}

func isWitness(m *config.Mesh) bool { return m != nil && m.Role == config.Witness }

// ignoredInstances returns the instances that are in the file but do not run, and the errors that
// cause it.
func ignoredInstances(c *config.Config, problems []config.Problem) (out []string, why []ipc.ConfigError) {
	for i := range problems {
		p := &problems[i]
		block, _, _ := strings.Cut(p.Path, " > ")
		name, is := strings.CutPrefix(block, "vrrp_instance ")
		if !is || slices.ContainsFunc(c.Instances, func(i *config.Instance) bool { return i.Name == name }) {
			continue
		}
		if !slices.Contains(out, name) {
			out = append(out, name)
		}
		if p.Kind == config.KindInstanceIgnored {
			why = append(why, ipc.ConfigError{Text: p.String(), File: p.Pos.File, Key: p.Key()})
		}
	}
	return out, why
}

func (l *loader) describe(p config.Problem) string {
	if l.opt.Describe != nil {
		return l.opt.Describe(p)
	}
	return p.String()
}

func (l *loader) report(problems []config.Problem) {
	for _, p := range problems {
		switch text := l.describe(p); p.Severity {
		case config.Error:
			l.log.Error(text)
		case config.Warning:
			l.log.Warn(text)
		case config.Note:
			if p.Kind == config.KindExtension { // advice for the author of the file, which check gives
				l.log.Debug(text)
			} else {
				l.log.Info(text)
			}
		}
	}
}

// first returns the first error among the problems, or else the first problem.
func first(problems []config.Problem) *config.Problem {
	if len(problems) == 0 {
		return &config.Problem{Message: "no reason known"}
	}
	at := slices.IndexFunc(problems, func(p config.Problem) bool { return p.Severity == config.Error })
	return &problems[max(at, 0)]
}

// invalidAt returns an ErrConfig that is caused by p.
func invalidAt(p *config.Problem, format string, args ...any) error {
	err := misconfigured(format, args...)
	if p.Pos.Line == 0 {
		return err
	}
	return &guardian.FileError{File: p.Pos.File, Err: err}
}

// count returns the number of warnings and errors.
func count(problems []config.Problem) (n int) {
	for _, p := range problems {
		if p.Severity != config.Note {
			n++
		}
	}
	return n
}

func countErrors(problems []config.Problem) (n int) {
	for _, p := range problems {
		if p.Severity == config.Error {
			n++
		}
	}
	return n
}
