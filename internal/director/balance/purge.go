package balance

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
	"github.com/keepmesh/keepmesh/netif"
)

// Purge removes the IPVS services of a configuration, the firewall marks of their groups and the
// sync daemons. Connections to the services end. It returns the number of services that it
// removed, which is 0 on a host without IPVS.
func Purge(ctx context.Context, model *config.Config, k ipvs.Kernel) (services int, err error) {
	ours, sync, err := servicesOf(model)
	if err != nil {
		return 0, err
	}
	services, err = k.RemoveServices(ctx, func(key lvs.Key) bool { return ours[key] })
	if ipvs.IsUnavailable(err) {
		return 0, nil
	}
	errs := []error{err}
	if sync {
		running, err := k.Daemons(ctx)
		errs = append(errs, err)
		for _, d := range running {
			errs = append(errs, k.StopSync(ctx, d))
		}
	}
	if table := model.Global.NFTablesIPVS.Table; table != "" {
		errs = append(errs, netif.RemoveServiceMarks(table))
	}
	return services, errors.Join(errs...)
}

// servicesOf returns the keys of a configuration's IPVS services, and whether it has sync daemons.
func servicesOf(model *config.Config) (ours map[lvs.Key]bool, sync bool, err error) {
	cfg := translateOffline(model)
	plan, err := lvs.New().Prepare(*cfg)
	if err != nil {
		return nil, false, err
	}
	ours = map[lvs.Key]bool{}
	for _, key := range plan.Services() {
		ours[key] = true
	}
	return ours, cfg.Sync != nil, nil
}

// translateOffline translates a configuration that is not going to run.
func translateOffline(model *config.Config) *lvs.Config {
	var m marks
	made := translate.LVS(model, translate.Host{
		FileValue:   func(string) int { return 0 },
		Script:      func(*config.MiscCheck) (probe.Script, error) { return nil, errors.New("nothing is checked") },
		Mark:        m.allocator(model),
		Certificate: func(ssl *config.SSL) ([]tls.Certificate, error) { return clientCertificate(ssl, nil) },
	})
	return &made.Config
}

// planOffline returns the virtual servers of a configuration that is not going to run.
func planOffline(cfg *lvs.Config) ([]lvs.VirtualStatus, error) {
	p := lvs.New()
	plan, err := p.Prepare(*cfg)
	if err != nil {
		return nil, err
	}
	p.Commit(time.Now(), plan)
	return p.Status(), nil
}
