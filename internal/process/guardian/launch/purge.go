package launch

import (
	"errors"
	"os"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
)

// PurgeText removes from the kernel what a dead daemon with that run directory left behind, and
// everything in the given configuration. If another daemon will follow, the host's own addresses
// that need a lease stay silent.
func PurgeText(src config.Source, nodeID, runDir string, followed bool) (int, error) {
	c, problems := config.Load(src, config.Options{NodeID: nodeID, Env: os.Getenv, Names: os.DirFS("/"), Addresses: config.Machine().Addresses})
	// The daemon's record can be purged without a configuration.
	was := recordIn(runDir)
	h, wrong := was.read()
	n, err := h.purge()
	err = errors.Join(wrong, err)
	own := guardedBy(&settings.VRRP{}, h)
	if c == nil {
		err = errors.Join(misconfigured("%s cannot be used (%s)", src.Main(), first(problems)), err)
	} else {
		v, _ := translate.VRRP(c, nil)
		own = guardedBy(&v, h)
		h.Virtuals = holdingsOf(&v).Virtuals
		more, wrong := h.purge(instancesOf(&v)...)
		n, err = n+more, errors.Join(err, wrong)
	}
	if !followed {
		h.Leasing = nil
	}
	id := deadGateID(runDir, own)
	err = errors.Join(err, h.silence(id, followed, func() {}), removeAbandonedGates(runDir, id, own))
	if wrong != nil || err == nil && len(h.Leasing) == 0 {
		was.Remove()
		vacate(runDir)
	}
	return n, err
}
