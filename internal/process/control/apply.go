package control

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// offer is a prepared configuration, for which everything that can fail has been done.
type offer struct {
	host.Offer
	gen     int
	parsed  *parsedConfig
	applies []func() // of the services, in their order
}

// prepare is the first phase of a start or reload. The guardian commits gen if all processes have
// prepared it.
func (p *process) prepare(gen int, file *os.File) (err error) {
	if file == nil {
		return errors.New("the request has no configuration")
	}
	if s, err := file.Stat(); err == nil && s.Size() > largeConfigSize && p.parsed == nil {
		runtime.SetDefaultGOMAXPROCS() // until the commit, since parsing keeps the garbage collector busy
		debug.SetGCPercent(defaultGC)
	}
	o := &offer{gen: gen}
	o.Offer = host.Offer{
		Facts: facts.New(p.inherited.State.Resolved.Facts), IsFirst: p.parsed == nil, Inherited: &p.inherited, Log: p.log, Defect: o.defect,
	}
	if err := ipc.ReadMemfile(file, &o.Config); err != nil {
		return err
	}
	o.parsed = &parsedConfig{
		bundle: o.Config.Effective(), node: o.Config.NodeID, umask: o.Config.Umask, names: o.Config.Names,
		pushedTo: o.Config.InForce.PushedTo(o.Config.Mesh), chosen: o.Config.Interfaces,
	}
	o.Model = o.parsed.get
	if o.IsFirst {
		p.runDir = o.Config.RunDir
	}
	if err := p.prepareServices(o); err != nil {
		return err
	}
	p.offered = o
	return nil
}

// commit activates the prepared configuration gen.
func (p *process) commit(gen int) {
	if p.offered == nil || p.offered.gen != gen {
		return
	}
	o := p.offered
	p.offered = nil
	if !o.IsFirst {
		p.reloads.Add(1)
	}
	if mark := o.Config.InForce; o.IsFirst && mark.Alone != "" && mark.Version > 0 {
		p.event(reasoncode.VersionUnconfirmed, "", fmt.Sprintf("started with version %d of the cluster's configuration, which may be outdated: %s", mark.Version, mark.Alone))
	}
	p.exec.SetUmask(int(o.Config.Umask))
	p.activate(o)
	for _, apply := range o.applies {
		apply()
	}
	o.applies = nil // they may hold the text, and a service may keep the offer
	reloadFollows := p.inherited.State.Resolved.Reload
	p.inherited.Files.Close()
	p.inherited = host.Bequest{}
	p.defects.Store(new(o.Config.Defects))
	p.sendGuardian(&ipc.Message{Committed: &ipc.Committed{Gen: gen}})
	if reloadFollows {
		p.requestReload(0)
	}
}

// activate makes an offer the current configuration of the process itself.
func (p *process) activate(o *offer) {
	p.active.Store(newActiveConfig(&o.Config))
	if o.parsed.model != nil {
		// Free the text: nothing needs it once it has been parsed.
		o.Config.Bundle, o.Config.Altered, o.parsed.model.Bundle = config.Bundle{}, config.Bundle{}, config.Bundle{}
	}
	p.cfg, p.facts = o.Config, o.Facts
	p.parsed = o.parsed
	p.parsed.bundle = p.cfg.Effective()
	p.stopTime.Store(int64(p.cfg.StopTime))
	if o.Config.Mesh == nil {
		if o.Config.Host != "" {
			p.nodeName.Store(&o.Config.Host)
		}
		return
	}
	p.nodeName.Store(&o.Config.Mesh.NodeName)
	go func() { // the disk may be slow
		if err := configstore.In(o.Config.Mesh.DataDir).SetReadAs(o.Config.NodeID); err != nil {
			p.log.Warn("cannot save this node's ID; after a change of node_name, its previous @id lines will not apply", "err", err)
		}
	}()
}

// largeConfigSize is the size in bytes above which parsing a configuration leaves enough garbage to
// be worth returning to the system.
const largeConfigSize = 64 << 10
