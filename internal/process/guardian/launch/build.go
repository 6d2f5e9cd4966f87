package launch

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// build translates a parsed configuration into the settings of the three processes. It changes
// nothing on the host, and whatever it reads there must go through in.facts.
func (l *loader) build(in *input, p *parsed) (*guardian.Version, error) {
	c := p.model
	if p.forWitness {
		stripGlobalsForWitness(&c.Global)
	}
	l.applyFlags(&c.Global)
	v := &guardian.Version{Known: p.known, Errors: countErrors(p.problems), Facts: in.facts}
	notes := append(l.buildVRRP(v, in, c), translate.KeepConnectionsNotes(c, in.mesh)...)
	for _, n := range notes {
		l.log.Warn(n.Text)
	}
	if err := l.buildControl(v, in, c); err != nil {
		return nil, err
	}
	v.Control.Altered = p.altered
	v.Control.AlarmNeeds = p.alarmNeeds
	missing, causes := ignoredInstances(c, p.problems)
	v.Control.Unmade = missing
	v.Control.NewErrors = newErrors(in, p)
	if !p.forWitness {
		v.Mistakes = limited(slices.Concat(p.mistakes, causes, weakened(c)))
	}
	v.Control.Defects = defects(v, c, p.problems, notes, halves{vrrp: l.runsVRRP(in.mesh), lvs: !l.opt.NoLVS})
	setOrigins(v, in, p.problems)
	v.Problems = otherProblems(p.problems, v.Mistakes)
	if p.forWitness {
		stripForWitness(v)
	}
	l.selectMIBs(v)
	v.Summary = fmt.Sprintf("%s, %s", phrase.Plural(len(v.VRRP.Instances), "instance"), phrase.Plural(count(p.problems), "problem"))
	v.Startup, v.Shutdown = translate.Life(c)
	v.Reload = l.reloading(&c.Global)
	v.ProcessName, _, _ = c.Global.Processes()
	v.ChildWait = translate.ChildWait(c)
	v.Control.StopTime, v.Control.Shutdown = v.ChildWait, v.Shutdown
	v.Loaded = restart.Loaded{
		Host: l.host, NodeName: in.node.name, ReadAs: in.readAs, Others: in.node.others,
		Mesh: in.mesh, OwnPolicy: in.ownPolicy, KeyLost: l.keyLost, Mark: in.text.Mark,
		Names: v.Control.Names, Awaited: l.awaited, Interfaces: v.Control.Interfaces,
	}
	v.CheckSubnets = l.subnetWatch(in, c)
	return v, nil
}

// applyFlags lets the command line override global_defs.
func (l *loader) applyFlags(g *config.Global) {
	g.Umask = cmp.Or(l.opt.Umask, g.Umask)
	if l.opt.SNMP {
		g.SNMPVRRP, g.SNMPChecker, g.SNMPRFCv2, g.SNMPRFCv3 = true, true, true, true
	}
	g.SNMPSocket = cmp.Or(l.opt.SNMPSocket, g.SNMPSocket)
}

func (l *loader) runsVRRP(mesh *config.Mesh) bool { return !l.opt.NoVRRP && !isWitness(mesh) }

// buildVRRP sets v.VRRP.
func (l *loader) buildVRRP(v *guardian.Version, in *input, c *config.Config) (notes []translate.Note) {
	on, err := translate.ThisMachine(c, in.made)
	if err != nil {
		l.log.Warn("cannot list interfaces, so virtual interfaces may get names that are in use", "err", err)
	}
	v.VRRP, notes = translate.VRRPOn(c, in.mesh, on)
	set := &v.VRRP
	set.Router.MayBeOld = in.text.Mark.Alone != ""
	set.IsPushed = in.text.Mark.Version > 0
	set.KeepOnStop = l.opt.KeepVIPs
	set.KeepsConnections = translate.KeepsConnections(c, in.mesh) && !l.opt.NoLVS && !isWitness(in.mesh)
	if !isWitness(in.mesh) {
		set.ReadKeys(in.facts)
	}
	set.Firewall.Name = tableName(set.Firewall.Name, l.opt.RunDir)
	set.BFDFile = filepath.Join(l.opt.RunDir, "bfd")
	if in.mesh != nil {
		set.VotesFile = filepath.Join(l.opt.RunDir, "votes")
	}
	if l.gate != nil {
		set.GateID = l.gate.idFor(set)
	}
	set.Ungated = c.Global.GateOnStall == config.GateOff
	set.GateInterfaces = c.Global.GateInterfaces
	set.CommandBuffer = c.Global.ReceiveBuffer("vrrp_netlink_cmd")
	set.MonitorBuffer = c.Global.ReceiveBuffer("vrrp_netlink_monitor")
	if isWitness(in.mesh) && len(set.Instances) > 0 && in.text.Mark.Version == 0 {
		l.log.Info("this node is a witness and never holds an address, so its instances do not run")
	}
	if !l.runsVRRP(in.mesh) {
		set.Router.Instances, set.Instances, set.Router.Groups = nil, nil, nil
		for n := range set.Probes {
			set.Probes[n].Of, set.Probes[n].Fault = nil, "this node runs no vrrp_instance"
		}
	}
	return notes
}

// buildControl sets v.Control. It needs v.VRRP.
func (l *loader) buildControl(v *guardian.Version, in *input, c *config.Config) (err error) {
	v.Control = translate.Control(c, in.mesh, in.readAs)
	set := &v.Control
	if len(v.VRRP.Instances) == 0 {
		set.Hooks, set.Clouds = nil, nil // their instances do not run here
	}
	set.Host, set.NodeName, set.ForOthers = l.host, in.node.name, c.ForOthers
	set.OwnName = l.opt.OwnName
	set.InForce = in.text.Mark
	set.Names = in.names.Record()
	set.Interfaces = c.ChosenInterfaces()
	set.Connections = translate.Connections(c, &v.VRRP)
	set.RunDir = l.opt.RunDir
	set.PIDFiles = []string{l.opt.PIDFile, l.opt.VRRPPIDFile, l.opt.ControlPIDFile}
	set.MaskedDumps = l.opt.MaskedDumps
	set.MeshFile, set.OwnPolicy = l.opt.MeshFile, in.ownPolicy
	set.Policies = translate.Policies(c)
	set.Fenced = slices.ContainsFunc(v.VRRP.Instances, (*settings.Instance).Leases)
	set.LVS = settings.LVS{Wanted: translate.Balances(c), Off: l.opt.NoLVS, KeepOnStop: l.opt.KeepIPVS, KeepsConnections: v.VRRP.KeepsConnections}
	set.ProcessBuffer = c.Global.ReceiveBuffer("process_monitor")
	set.FIFOs = slices.DeleteFunc(set.FIFOs, func(f settings.FIFO) bool {
		return l.opt.NoVRRP && f.VRRPOnly || l.opt.NoLVS && f.LVSOnly
	})
	if set.OwnFile, err = filepath.Abs(l.opt.ConfigFile); err != nil {
		return fmt.Errorf("finding the working directory: %w", err)
	}
	return nil
}

// selectMIBs serves each MIB only if its half of the daemon runs.
func (l *loader) selectMIBs(v *guardian.Version) {
	serve := &v.Control.SNMP
	if l.opt.NoVRRP {
		serve.VRRP, serve.RFCv2, serve.RFCv3 = false, false, false
	}
	serve.Checker = serve.Checker && v.Control.LVS.Wanted && !l.opt.NoLVS
	v.VRRP.ReportRefused = serve.RFCv2 || serve.RFCv3
}
