package control

import (
	"context"

	"github.com/keepmesh/keepmesh/daemon/control/cloud"
	"github.com/keepmesh/keepmesh/daemon/handover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/xslices"
)

func (p *process) prepareClouds(o *offer) error {
	for _, c := range o.cfg.Clouds {
		i := cloud.Instance{Cloud: c}
		if c.Program != nil {
			var err error
			if i.Command, err = o.resolve(c.Program, p.log); err != nil {
				p.log.Error("cannot run the cloud provider's program, so addresses will not be moved", "instance", c.Instance, "err", err)
			}
		}
		o.clouds = append(o.clouds, i)
	}
	return nil
}

func (p *process) applyClouds(o *offer) {
	p.clouds.Apply(p.node(), o.clouds)
	p.clouds.Inherit(xslices.Map(p.inherited.Clouds, func(d handover.CloudDelay) cloud.Waiting { return cloud.Waiting(d) }))
}

func (p *process) handOverClouds(left *bequest) error {
	left.Clouds = xslices.Map(p.clouds.Waiting(), func(w cloud.Waiting) handover.CloudDelay { return handover.CloudDelay(w) })
	return nil
}

// overlap passes a request to the vrrp process, and returns when that has read it.
func (p *process) overlap(ctx context.Context, o *ipc.Overlap) error {
	sent, err := await(ctx, p, func(done chan<- bool) { done <- p.sendVRRP(&ipc.Message{Overlap: o}) })
	if err != nil {
		return err
	}
	if !sent {
		return errVRRPBusy
	}
	_, err = p.freshSnapshot(ctx)
	return err
}

// handleLeave hands addresses over before the daemon stops, or before a reload removes their
// instances.
func (p *process) handleLeave(request *ipc.Leave) {
	ctx, cancel := context.WithTimeout(p.ctx, request.Within)
	defer cancel()
	give := p.operator.Leave
	if len(request.Instances) > 0 {
		give = func(ctx context.Context) error { return p.clouds.Give(ctx, request.Instances, "") }
	}
	if err := give(ctx); err != nil {
		p.log.Warn("releasing addresses before their cloud provider has moved them", "err", err)
	}
	select {
	case p.jobs <- func() { p.sendGuardian(&ipc.Message{Left: &ipc.Left{Gen: request.Gen}}) }:
	case <-p.ctx.Done():
	}
}

// addCloudReports adds where the providers have the addresses. For such addresses only the provider
// can confirm a takeover; ARP says nothing.
func (p *process) addCloudReports(all []ipc.InstanceStatus) {
	for i := range xslices.Refs(all) {
		i.Cloud = p.clouds.Report(i.Name)
		if i.Cloud == nil || !i.IsMaster() {
			continue
		}
		i.Verified = &ipc.Verified{}
		for _, place := range i.Cloud.Places {
			switch {
			case !place.Here && place.At == "":
				i.Verified.Doubt = i.Cloud.Provider + " has " + place.Address + " at nobody"
			case !place.Here:
				i.Verified.Doubt = i.Cloud.Provider + " has " + place.Address + " at " + place.At
			case i.Verified.Doubt == "":
				i.Verified.By, i.Verified.At = i.Cloud.Provider, i.Cloud.Read
			}
		}
		if i.Verified.Doubt != "" {
			i.Verified.By = ""
		}
	}
}
