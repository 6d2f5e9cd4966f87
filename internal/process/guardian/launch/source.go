package launch

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
)

// text returns the configuration that this node must run now, which is its own file or the pushed
// version on its disk. It schedules the rollback of a version on trial. A reload that only changes
// the fencing policy keeps the running configuration.
func (l *loader) text(mesh *config.Mesh, node nodeNames, running *guardian.Version, policyIsNew, meshIsNew bool) (configstore.Text, error) {
	own := configstore.Text{Source: config.File(l.opt.ConfigFile), Name: l.opt.ConfigFile}
	if mesh == nil {
		return own, nil
	}
	disk := configstore.In(mesh.DataDir).Beside(l.opt.RunDir)
	alone := ""
	starts := running == nil
	if starts {
		alone = l.begin(disk, mesh)
	}
	j, err := l.journal(disk, starts, alone)
	if err != nil {
		return configstore.Text{}, misconfigured("%w", err)
	}
	text, err := disk.Text(&j, l.opt.ConfigFile)
	if err != nil {
		return configstore.Text{}, misconfigured("%w", err)
	}
	if text.Doubt != nil {
		l.log.Error("the active version is unusable, running another one", "runs", text.Name, "err", text.Doubt)
	}
	l.expire(disk, &j)
	isSure := running != nil && running.Control.InForce.Alone != text.Mark.Alone
	if (policyIsNew || isSure) && running.Control.InForce.Version == text.Mark.Version {
		// The file may have changed, but no reload of it was requested.
		text.Source = asLoaded(&running.Control.Bundle, text.Mark.Version)
		return text, nil
	}
	if running != nil && running.Control.InForce.Version != text.Mark.Version {
		l.restoreOwnText(&text, &j, &running.Control)
	}
	if running != nil && text.Mark.Version != 0 && running.Control.InForce.Version == text.Mark.Version {
		// Only an operator's reload gets here.
		err := l.refuseOwnEdits(disk, text.Mark.Version, node)
		if err != nil && meshIsNew {
			l.log.Warn("only mesh.conf was reloaded", "reason", err)
			err = nil
		}
		return text, err
	}
	if running != nil && text.Mark.Version > running.Control.InForce.Version {
		if err := disk.RecordOwnFile(text.Mark.Version, l.opt.ConfigFile, node.in); err != nil {
			l.log.Warn("cannot store a copy of this node's own file, which is needed to recognize later edits", "err", err)
		}
	}
	return text, nil
}

// restoreOwnText makes the rollback of a first push return to the text that ran before it. The own file may
// have the very edit that is rolled back. Call it at each change of the version.
func (l *loader) restoreOwnText(next *configstore.Text, j *configstore.Journal, running *settings.Control) {
	isRollback := j.WentBack != nil && j.WentBack.Push == running.InForce.Trial
	if isRollback && next.Mark.Version == 0 && l.beforeTrial != nil {
		next.Source = asLoaded(l.beforeTrial, 0)
	}
	l.beforeTrial = nil
	if running.InForce.Version == 0 && !running.Bundle.Empty() {
		l.beforeTrial = new(running.Bundle)
	}
}

// begin repairs the journal at startup if necessary, and asks the members for the active version.
// It returns the reason if none could be reached.
func (l *loader) begin(disk configstore.Disk, mesh *config.Mesh) (alone string) {
	wrong, err := disk.Repair()
	if wrong != nil {
		l.log.Error("cannot read which configuration was active, starting with the one before it", "err", wrong)
	}
	if err != nil {
		l.log.Error("cannot start a new configuration journal", "err", err)
	}
	if mesh.Fault != "" {
		return ""
	}
	before, _ := disk.Journal() // CatchUp reports the error
	defer l.acceptNothingFetched(disk, &before)
	if err := cluster.CatchUp(mesh, disk, l.log); err != nil {
		l.log.Warn("cannot reach the cluster, starting with this node's copy of the configuration", "err", err)
		return err.Error()
	}
	return ""
}

// journal returns the current journal. Expired trials and detachments take effect even if the disk
// is not writable.
func (l *loader) journal(disk configstore.Disk, starts bool, alone string) (configstore.Journal, error) {
	j, back, err := disk.Expire(clock.Now())
	if _, unread := disk.Journal(); unread != nil {
		if !starts {
			return j, err
		}
		j, err = disk.Guess(), nil
	}
	if alone != "" {
		back = cmp.Or(j.StartAlone(alone, time.Now()), back)
		err = disk.Settle(func(j *configstore.Journal) error {
			j.StartAlone(alone, time.Now())
			return nil
		})
	}
	if back != nil {
		l.log.Warn("rolling back to the previous configuration", "from", back.Version, "push", back.Push, "reason", back.Why)
	}
	if err != nil {
		l.log.Error("cannot record which configuration is active", "err", err)
	}
	return j, nil
}

// agreedPolicy replaces the mesh's fencing policy by the one that the cluster has agreed on. It
// returns the policy from mesh.conf, and whether the agreed one is not active yet.
func (l *loader) agreedPolicy(mesh *config.Mesh, running *guardian.Version) (own string, isNew bool) {
	if mesh == nil {
		return "", false
	}
	own = mesh.Fencing.Policy
	agreed := l.journalPolicy(mesh)
	if agreed == "" {
		if staysFenced(mesh, l.fences().Read()) {
			mesh.Fencing.Policy = config.PolicyQuorum
		}
		return own, false
	}
	mesh.Fencing.Policy = agreed
	return own, running != nil && running.Control.Mesh != nil && running.Control.Mesh.Fencing.Policy != agreed
}

// refuseOwnEdits rejects a reload if the own file was edited since the pushed version arrived. The
// edit would otherwise be ignored silently.
func (l *loader) refuseOwnEdits(disk configstore.Disk, version uint64, node nodeNames) error {
	if own := disk.CompareOwnFile(version, l.opt.ConfigFile, node.in); len(own.Edits) > 0 {
		return misconfigured("%s", own.Problem())
	}
	return nil
}

// expire schedules a reload for the end of the current trial or detachment.
func (l *loader) expire(disk configstore.Disk, inForce *configstore.Journal) {
	if l.expiry != nil {
		l.expiry.Stop()
		l.expiry = nil
	}
	if wait, ok := inForce.Next(clock.Now()); ok {
		l.expiry = time.AfterFunc(wait, func() { l.expired(disk) })
	}
}

// expired rereads the journal, because the deadline may have been extended.
func (l *loader) expired(disk configstore.Disk) {
	j, err := disk.Journal()
	if err != nil {
		l.log.Error("cannot read whether the configuration is on trial", "err", err)
		return
	}
	wait, ok := j.Next(clock.Now())
	switch {
	case !ok:
	case wait > 0:
		time.AfterFunc(wait, func() { l.expired(disk) })
	default:
		l.reloadAgain()
	}
}

// mesh reads mesh.conf, and returns nil if there is none. For a damaged file, see meshFinding.choice.
func (l *loader) mesh(running *guardian.Version) (*config.Mesh, error) {
	l.awaitNothing()
	l.separation = nil
	if l.opt.MeshFile == "" {
		return nil, nil
	}
	if running != nil && running.Control.Mesh == nil && l.leavesMeshToOther() {
		l.log.Info("another daemon is this host's member of the cluster, so this one ignores mesh.conf", "mesh", l.opt.MeshFile)
		return nil, nil
	}
	fence := l.fences().Read()
	_, err := os.Stat(l.opt.MeshFile)
	mayBeMissing := l.opt.MeshLater || setaside.Latest(l.opt.MeshFile) != "" // `cluster leave` has set it aside
	missing := mayBeMissing && errors.Is(err, fs.ErrNotExist)
	var m *config.Mesh
	var problems []config.Problem
	if !missing {
		m, problems = cluster.LoadMesh(l.opt.MeshFile)
		l.report(problems)
	}
	fault := fmt.Sprintf("%s cannot be used (%s)", l.opt.MeshFile, first(problems))
	if missing && fence != nil {
		fault = l.opt.MeshFile + " is missing, but this node is still a member of the cluster " + fence.ClusterName + "; restore the file. " +
			"To end the cluster, first name the policy availability in it, and reload"
	}
	found := meshFinding{
		missing: missing, valid: m != nil && config.Worst(problems) != config.Error,
		member: missing && needsMeshFile(fence), waived: fence != nil && fence.Waived,
		reload: running != nil, wasDamaged: running != nil && running.Control.Mesh != nil && running.Control.Mesh.Fault != "",
	}
	switch found.choice() {
	case runWithoutMesh:
		return nil, nil
	case runTheFile:
		m = l.withoutSeparation(m, running)
		l.allowStandalone(m, fence, running == nil)
		if followsHostName(m) {
			l.await(restart.HostName, m)
		}
		return m, nil
	case keepRunning:
		return nil, misconfigured("%s", fault)
	case runDamaged:
	}
	if m == nil {
		m = config.BrokenMesh(fault)
		m.NodeName = l.host
	}
	m.Fault, m.ClusterName = fault, cmp.Or(m.ClusterName, "unnamed")
	restore(m, fence)
	l.allowStandalone(m, fence, running == nil)
	l.await(restart.MeshFile, m)
	return m, nil
}

// sameMesh reports whether two mesh.conf have the same settings, ignoring line numbers.
func sameMesh(a, b *config.Mesh) bool {
	if a == nil || b == nil {
		return a == b
	}
	x, y := *a, *b
	x.Block, y.Block = config.Block{}, config.Block{}
	if x.Fault == "" { // the mode is not a setting of the file
		x.Standalone = y.Standalone
	}
	return a.NamesPolicy() == b.NamesPolicy() && reflect.DeepEqual(x, y)
}

// reloadAgain asks the guardian for a reload, unless one is already pending.
func (l *loader) reloadAgain() { l.again.Ring() }

// nodeNames identifies a node for @id lines. A renamed node is matched by its previous name until
// the configuration uses the new one.
type nodeNames struct {
	name, previous string
	others         []string // other members
}

func (l *loader) names(mesh *config.Mesh) nodeNames {
	if l.opt.NodeID != "" || mesh == nil {
		short, _, _ := strings.Cut(l.host, ".")
		return nodeNames{previous: cmp.Or(l.opt.NodeID, short)} // used as given, as in keepalived
	}
	disk := configstore.In(mesh.DataDir)
	return nodeNames{mesh.NodeName, disk.ReadAs(), disk.Others()}
}

func (w nodeNames) in(src config.Source) string {
	return config.ReadingID(src, w.name, w.previous, w.others...)
}
