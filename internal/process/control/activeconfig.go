package control

import (
	"os"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/push"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
)

// activeConfig describes the active configuration for goroutines other than the loop.
type activeConfig struct {
	push.Text
	skipped   []string // instances that could not be created
	forOthers []string // @ids that apply to other nodes
	policies  settings.Policies
}

func newActiveConfig(cfg *settings.Control) *activeConfig {
	c := &activeConfig{skipped: cfg.Unmade, forOthers: cfg.ForOthers, policies: cfg.Policies,
		Mark: cfg.InForce, Hash: cfg.InForce.Hash, NodeID: cfg.NodeID, Name: cfg.NodeName, OwnFile: cfg.OwnFile, OwnPolicy: cfg.OwnPolicy,
		NewErrors: cfg.NewErrors.Keys, Interfaces: cfg.Interfaces, OwnName: cfg.OwnName}
	if cfg.Mesh != nil {
		c.Policy = cfg.Mesh.Fencing.Policy
		c.DataDir, c.Mesh = cfg.Mesh.DataDir, cfg.Mesh
	}
	// A pushed version keeps the hash of the shared text, whichever parts this node reads.
	if cfg.InForce.Version == 0 {
		c.Hash = configstore.Hash(&cfg.Bundle)
	}
	if cfg.InForce.Version == 0 && cfg.Mesh != nil {
		c.Loaded = new(cfg.Bundle)
		if len(cfg.Altered.Files) > 0 {
			c.Altered = new(cfg.Altered)
		}
	}
	return c
}

// endTrial records that the active configuration is no longer on trial.
func (p *process) endTrial() {
	for {
		old := p.active.Load()
		kept := *old
		kept.Trial = ""
		if p.active.CompareAndSwap(old, &kept) {
			return
		}
	}
}

func (p *process) configStatus() status.Config {
	t := p.active.Load()
	out := status.Config{Hash: t.Hash, Version: t.Version, Trial: t.Trial != "", Policy: t.Policy, Unmade: t.skipped, ForOthers: t.forOthers}
	out.Interfaces = t.Interfaces
	if t.DataDir == "" {
		out.File = t.OwnFile
	}
	return out
}

// parsedConfig parses a configuration on demand. The guardian sends only the settings that are
// always needed; load balancing, SNMP and dumps need the whole model.
type parsedConfig struct {
	bundle *config.Bundle
	node   string // selects the @id lines
	umask  uint32 // the effective one, whatever the text says
	// pushedTo restricts a pushed version, as it did when the guardian parsed it.
	pushedTo *config.Mesh
	names    facts.Record      // iproute2's name files, as the guardian has read them
	chosen   map[string]string // the interfaces that the guardian has chosen for subnets
	model    *config.Config
}

// get returns the model, or nil if r is nil or the text can no longer be parsed. Only the loop may call it.
func (r *parsedConfig) get() *config.Config {
	if r == nil {
		return nil
	}
	if r.model == nil {
		r.model, _ = config.Load(*r.bundle, config.Options{
			NodeID: r.node, Env: os.Getenv, Names: facts.New(r.names).Names(), Detach: true, PushedTo: r.pushedTo, Chosen: r.chosen,
		})
		if r.model != nil {
			r.model.Global.Umask = &r.umask
		}
	}
	return r.model
}
