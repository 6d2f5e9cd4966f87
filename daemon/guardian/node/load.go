package node

import (
	"cmp"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/guardian"
	"github.com/keepmesh/keepmesh/daemon/handover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/daemon/translate"
	"github.com/keepmesh/keepmesh/netif"
)

type loader struct {
	opt         Options
	log         *slog.Logger
	again       chan struct{} // triggers a reload
	expiry      *time.Timer   // fires when a trial or a detachment ends
	stopWaiting chan struct{} // closing it stops the wait for an unusable file to be fixed
	keyLost     bool          // the mesh has been off since startup because the key file is unusable

	// inherited is the state of a restart, whose configuration the first load uses; nil otherwise.
	inherited *handover.Daemon
	onTrial   bool // that load only checks it, and writes no file
}

// load implements guardian.Options.Load. Like keepalived, it runs whatever part of the
// configuration is usable. On a reload, an error removes nothing that works; see follow.
func (l *loader) load(running *guardian.Version) (*guardian.Version, error) {
	reload := running != nil
	if reload {
		l.inherited = nil
	}
	mesh, err := l.mesh(running)
	if err != nil {
		return nil, err
	}
	l.keepPushedCommands(mesh)
	ownPolicy, policyIsNew := l.agreedPolicy(mesh, running)
	own := l.names(mesh)
	machine := config.Machine()
	machine.Resolve = nil // a slow resolver must not delay an address
	text, err := l.text(mesh, own, running, policyIsNew, reload && (ownPolicy != running.Control.OwnPolicy || !sameMesh(mesh, running.Control.Mesh)))
	if err != nil {
		return nil, err
	}
	if l.inherited != nil {
		text.Source = activeSource(text.Source, &l.inherited.Config, own)
	}
	node := own.in(text.Source)
	machine.NodeID, machine.Others, machine.PushedTo = node, own.others, text.Mark.PushedTo(mesh)
	c, problems := config.Load(text.Source, machine)
	syntaxOnly := c != nil && mesh != nil && mesh.Role == config.Witness && text.Mark.Version != 0
	if syntaxOnly { // a pushed text is written for the interfaces, scripts and users of other hosts
		l.logWitnessRefusals(problems)
		problems = config.CheckSyntax(text.Source, node, own.others...)
	}
	l.report(problems)
	if c == nil {
		if config.KeepalivedCode(problems) == 6 {
			return nil, fmt.Errorf("%s cannot be used (%s): %w", text.Name, first(problems), ErrNoConfig)
		}
		return nil, invalidAt(first(problems), "%s cannot be used (%s)", text.Name, first(problems))
	}
	if err := refuseTrial(text, problems, running); err != nil {
		return nil, err
	}
	if reload && running.Reload.Check {
		if err := l.valid(problems, running.Reload.CheckLog); err != nil {
			return nil, err
		}
	}
	fatal := func(p config.Problem) bool {
		return p.Code == config.Fatal || p.Code == config.MissingArgument || p.Code == config.NoConfigFile
	}
	if at := slices.IndexFunc(problems, fatal); at >= 0 { // keepalived stops at it too
		return nil, invalidAt(&problems[at], "%s", problems[at])
	}
	now, err := l.follow(c, text.Mark, withoutRefusals(problems), node, mesh, machine.Interfaces, running)
	if err != nil {
		return nil, err
	}
	if mesh != nil && text.Mark.Version == 0 {
		l.awaitOwn()
	}
	c.Global.Umask = cmp.Or(l.opt.Umask, c.Global.Umask)
	if g := &c.Global; l.opt.SNMP {
		g.SNMPVRRP, g.SNMPChecker, g.SNMPRFCv2, g.SNMPRFCv3 = true, true, true, true
	}
	c.Global.SNMPSocket = cmp.Or(l.opt.SNMPSocket, c.Global.SNMPSocket)
	v := &guardian.Version{Known: now.known, Errors: countErrors(problems)}
	var notes []translate.Note
	var made []netif.Virtual
	if reload {
		made = holdingsOf(&running.VRRP).Virtuals
	} else if l.inherited != nil {
		recorded, _ := recordIn(l.opt.RunDir).read() // without it, continues may find another interface name
		made = recorded.Virtuals
	}
	on, err := translate.ThisMachine(c, made)
	if err != nil {
		l.log.Warn("cannot list interfaces, so virtual interfaces may get names that are in use", "err", err)
	}
	v.VRRP, notes = translate.VRRPOn(c, mesh, on)
	if reload && running.Control.InForce.Version != text.Mark.Version {
		// If a pushed version changes an instance's virtual router, the new one inherits the state.
		// All nodes switch at the same moment, so no other node can hold the addresses.
		v.VRRP.Inherit(&running.VRRP)
	}
	v.VRRP.Router.MayBeOld = text.Mark.Alone != ""
	v.VRRP.KeepOnStop = l.opt.KeepVIPs
	v.VRRP.ReadKeys()
	if mesh != nil {
		v.VRRP.VotesFile = filepath.Join(l.opt.RunDir, "votes")
	}
	v.VRRP.GateID, v.VRRP.Ungated = gateID(l.opt.RunDir), c.Global.GateOnStall == config.GateOff
	v.VRRP.GateInterfaces = c.Global.GateInterfaces
	if mesh != nil && mesh.Role == config.Witness && len(v.VRRP.Instances) > 0 {
		l.log.Warn("this node is a witness and never holds an address, so its instances do not run")
	}
	runsVRRP := !l.opt.NoVRRP && (mesh == nil || mesh.Role != config.Witness)
	if !runsVRRP {
		v.VRRP.Router.Instances, v.VRRP.Instances, v.VRRP.Router.Groups = nil, nil, nil
		for n := range v.VRRP.Probes {
			v.VRRP.Probes[n].Of, v.VRRP.Probes[n].Fault = nil, "this node runs no vrrp_instance"
		}
	}
	for _, n := range notes {
		l.log.Warn(n.Text)
	}
	if l.inherited == nil {
		initFiles(c.TrackFiles, reload, l.log)
	}
	v.Control = translate.Control(c, mesh, node)
	if len(v.VRRP.Instances) == 0 {
		v.Control.Hooks, v.Control.Clouds = nil, nil // their instances do not run here
	}
	v.Control.NodeName, v.Control.Connections = own.name, translate.Connections(c, &v.VRRP)
	v.Control.RunDir, v.Control.InForce, v.Control.Altered = l.opt.RunDir, text.Mark, now.altered
	v.Control.MaskedDumps = l.opt.MaskedDumps
	missing, why := ignoredInstances(c, problems)
	v.Control.Unmade, v.Control.ForOthers = missing, c.ForOthers
	if !syntaxOnly {
		v.Mistakes = limited(slices.Concat(now.mistakes, why, weakened(c)))
	}
	v.Control.Defects = defects(v, problems, notes, halves{vrrp: runsVRRP, lvs: !l.opt.NoLVS})
	v.Control.MeshFile, v.Control.OwnPolicy = l.opt.MeshFile, ownPolicy
	if v.Control.OwnFile, err = filepath.Abs(l.opt.ConfigFile); err != nil {
		return nil, fmt.Errorf("finding the working directory: %w", err)
	}
	v.Control.LVS = settings.LVS{Wanted: translate.Balances(c), Off: l.opt.NoLVS, KeepOnStop: l.opt.KeepIPVS}
	if syntaxOnly {
		stripForWitness(v)
	}
	serve := &v.Control.SNMP // each MIB is served only if its half of the daemon runs
	serve.VRRP, serve.RFCv2, serve.RFCv3 = serve.VRRP && !l.opt.NoVRRP, serve.RFCv2 && !l.opt.NoVRRP, serve.RFCv3 && !l.opt.NoVRRP
	v.VRRP.ReportRefused = serve.RFCv2 || serve.RFCv3
	serve.Checker = serve.Checker && v.Control.LVS.Wanted && !l.opt.NoLVS
	v.Control.FIFOs = slices.DeleteFunc(v.Control.FIFOs, func(f settings.FIFO) bool {
		return l.opt.NoVRRP && f.VRRPOnly || l.opt.NoLVS && f.LVSOnly
	})
	v.Summary = fmt.Sprintf("%s, %s", plural(len(v.VRRP.Instances), "instance"), plural(count(problems), "problem"))
	v.VRRP.CommandBuffer, v.VRRP.MonitorBuffer = c.Global.ReceiveBuffer("vrrp_netlink_cmd"), c.Global.ReceiveBuffer("vrrp_netlink_monitor")
	v.Control.ProcessBuffer = c.Global.ReceiveBuffer("process_monitor")
	v.Startup, v.Shutdown = translate.Life(c)
	v.Reload = l.reloading(&c.Global)
	v.ProcessName, _, _ = c.Global.Processes()
	v.ChildWait = cmp.Or(c.Global.ChildWaitTime, 5*time.Second)
	v.Control.StopTime = v.ChildWait
	if l.inherited != nil {
		v.Mistakes = l.inherited.Mistakes
		if err := l.continues(v, problems); err != nil || l.onTrial {
			return nil, err
		}
	}
	l.recordFence(mesh, v)
	return v, nil
}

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

func plural(n int, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return fmt.Sprintf("%d %ss", n, word)
}
