package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/control/api"
	"github.com/keepmesh/keepmesh/daemon/control/balance"
	"github.com/keepmesh/keepmesh/daemon/control/cloud"
	"github.com/keepmesh/keepmesh/daemon/control/mail"
	"github.com/keepmesh/keepmesh/daemon/control/notify"
	"github.com/keepmesh/keepmesh/daemon/control/track"
	"github.com/keepmesh/keepmesh/daemon/facts"
	"github.com/keepmesh/keepmesh/daemon/inforce"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/script"
	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// offer is a prepared configuration, for which everything that can fail has been done.
type offer struct {
	gen           int
	cfg           settings.Control
	parsed        *parsedConfig
	facts         *facts.Set  // everything that is read from the host for cfg must go through it
	socket        *api.Socket // only in the first offer
	scripts       []track.ScriptConfig
	brokenScripts []ipc.Tracker // cannot run; they count as failed, and status says why
	notify        notify.Config
	mail          mail.Config
	clouds        []cloud.Instance
	lvs           *balance.Plan // nil without load balancing
}

// resolve looks up a script of the offer.
func (o *offer) resolve(c *settings.Command, log *slog.Logger) (*script.Command, error) {
	return o.cfg.Resolve(c, o.facts, log)
}

// prepare is the first phase of a start or reload. The guardian commits gen if all processes have
// prepared it.
func (p *process) prepare(gen int, file *os.File) (err error) {
	if file == nil {
		return errors.New("the request has no configuration")
	}
	if s, err := file.Stat(); err == nil && s.Size() > largeConfigSize && p.parsed == nil {
		runtime.SetDefaultGOMAXPROCS() // until the commit, since parsing keeps the garbage collector busy
		debug.SetGCPercent(p.gcPercent)
	}
	o := &offer{gen: gen, facts: facts.New(p.inherited.Resolved.Facts)}
	if err := ipc.ReadMemfile(file, &o.cfg); err != nil {
		return err
	}
	o.parsed = &parsedConfig{bundle: o.cfg.Effective(), node: o.cfg.NodeID, umask: o.cfg.Umask, names: o.cfg.Names, pushedTo: o.cfg.InForce.PushedTo(o.cfg.Mesh)}
	if err := p.prepareServices(o); err != nil {
		return err
	}
	p.discardOffer() // an earlier offer may hold the socket
	if p.socket == nil {
		p.runDir = o.cfg.RunDir
		if o.socket, err = api.ListenSocket(p.runDir); err != nil {
			return err
		}
	}
	p.offered = o
	return nil
}

func (p *process) discardOffer() {
	if p.offered != nil {
		p.offered.socket.Close()
		p.offered = nil
	}
}

// commit activates the prepared configuration gen.
func (p *process) commit(gen int) {
	if p.offered == nil || p.offered.gen != gen {
		return
	}
	o := p.offered
	p.offered = nil
	first := p.parsed == nil
	if !first {
		p.reloads.Add(1)
		p.saveState("pre")
	}
	p.saveConfig(o.cfg.SaveDir, &o.cfg.Bundle)
	p.exec.SetUmask(int(o.cfg.Umask))
	p.repeat = !first && o.cfg.StatesOnReload
	if alone := o.cfg.InForce.Alone; first && alone != "" && o.cfg.InForce.Version > 0 {
		p.event(reasoncode.VersionUnconfirmed, "", fmt.Sprintf("started with version %d of the cluster's configuration, which may be outdated: %s", o.cfg.InForce.Version, alone))
	}
	large := len(o.cfg.Bundle.Files) > 0 && len(o.cfg.Bundle.Files[0].Text) > largeConfigSize
	p.activate(o)
	p.applyServices(o)
	reloadFollows := p.inherited.Resolved.Reload
	p.inherited.files.Close()
	p.inherited = bequest{}
	limitThreads(p.lvs() != nil)
	p.scheduleFreeMemory(large)
	p.defects.Store(new(o.cfg.Defects))
	p.sendGuardian(&ipc.Message{Committed: &ipc.Committed{Gen: gen}})
	if reloadFollows {
		p.requestReload(0)
	}
	if !first && p.cfg.SaveDir != "" {
		go func() { // wait for a fresh snapshot first
			p.nodeStatus(context.Background())
			p.jobs <- func() { p.saveState("post") }
		}()
	}
}

// activate makes an offer the current configuration of the process itself.
func (p *process) activate(o *offer) {
	p.active.Store(newActiveConfig(&o.cfg))
	if o.parsed.model != nil {
		// Free the text: nothing needs it once it has been parsed.
		o.cfg.Bundle, o.cfg.Altered, o.parsed.model.Bundle = config.Bundle{}, config.Bundle{}, config.Bundle{}
	}
	p.cfg, p.facts = o.cfg, o.facts
	p.parsed = o.parsed
	p.parsed.bundle = p.cfg.Effective()
	p.stopTime.Store(int64(p.cfg.StopTime))
	if o.cfg.Mesh == nil {
		if o.cfg.Host != "" {
			p.nodeName.Store(&o.cfg.Host)
		}
		return
	}
	p.nodeName.Store(&o.cfg.Mesh.NodeName)
	go func() { // the disk may be slow
		if err := inforce.In(o.cfg.Mesh.DataDir).SetReadAs(o.cfg.NodeID); err != nil {
			p.log.Warn("cannot save this node's ID; after a change of node_name, its previous @id lines will not apply", "err", err)
		}
	}()
}

// largeConfigSize is the size in bytes above which parsing a configuration leaves enough garbage to
// be worth returning to the system.
const largeConfigSize = 64 << 10
