package control

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/monitor/alerting"
	"github.com/keepmesh/keepmesh/internal/monitor/incident"
	"github.com/keepmesh/keepmesh/internal/notify/mail"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// alertingService connects the delivery of alarms to the scripts and to mail.
type alertingService struct {
	*alerting.Service
	p *process
}

func newAlerting(p *process) *alertingService {
	show := func(text string) { p.sendGuardian(&ipc.Message{Verdict: &ipc.Verdict{Text: text}}) }
	meshEvents := func() uint32 { return uint32(p.eventLog.Kinds()[reasoncode.KindMesh]) }
	set := alerting.Settings{Log: p.log, Node: p.node, Activity: p.activity, MeshActivity: meshEvents, ShowVerdict: show}
	return &alertingService{alerting.New(hostAdapter{p}, set), p}
}

func (s *alertingService) service() host.Service {
	subscriptions := s.Subscriptions()
	subscriptions.Prepare = s.prepare
	return subscriptions
}

func (s *alertingService) prepare(o *host.Offer) (apply func(), err error) {
	set := &o.Config
	cfg := alerting.Config{
		Senders: map[incident.Channels]alerting.Sender{},
		Filter:  incident.MailFilter{NoFaults: set.Mail.NoFaults, Instances: set.Mail.Muted},
		Dirs:    slices.Compact([]string{localStateDir(set), set.RunDir}),
	}
	if set.Mesh != nil {
		cfg.Cluster, cfg.IsWitness = set.Mesh.ClusterName, set.Mesh.Role == config.Witness
	}
	if set.Mail.Alarms && set.Mail.Server != "" && len(set.Mail.To) > 0 {
		cfg.Senders[incident.Mail] = mailSender(&set.Mail)
	}
	if set.NotifyAlarm != nil {
		cmd, err := o.Resolve(set.NotifyAlarm)
		switch {
		case err == nil:
			cfg.Senders[incident.Program] = alerting.ProgramSender(s.p.exec, *cmd)
		case cfg.IsWitness: // it need not have the programs of the other nodes
			cfg.ProgramSkipped = fmt.Sprintf("cannot run notify_alarm (%v)", err)
		default:
			o.Defect("notify_alarm is disabled", "err", err)
		}
	}
	if set.AlarmNeeds != "" {
		cfg.ProgramSkipped = fmt.Sprintf("needs `pushed_commands %s` in its mesh.conf to run notify_alarm", set.AlarmNeeds)
	}
	return func() { s.Apply(cfg) }, nil
}

// mailSender bypasses the queue of the other mails, because the ledger has the retries.
func mailSender(set *settings.Mail) alerting.Sender {
	cfg, routerID := queueConfig(set), set.RouterID
	return func(ctx context.Context, n *alerting.Notice) ([]string, error) {
		m := mail.Alarm(routerID, n.Subject(), n.Body(), n.At.Local())
		m.Key, m.Skip = n.Key(), n.Mailed
		mailed, err := mail.SendNow(ctx, cfg, m)
		if errors.As(err, new(*mail.RefusedError)) {
			err = alerting.Refusal{Reason: err}
		}
		return mailed, err
	}
}

// activity returns a hash of this node's event count and own alarms. It does not query the vrrp
// process, and its cost does not depend on the number of instances.
func (p *process) activity() uint32 {
	snap := p.snapshots.Latest()
	snap.Instances = nil
	report := p.reportOf(&snap, true)
	events := uint64(0)
	for kind, count := range p.eventLog.Kinds() {
		if kind != reasoncode.KindMesh {
			events += count
		}
	}
	h := fnv.New32a()
	fmt.Fprintln(h, events, len(report.Strangers), len(report.Mute), report.WireError != "")
	for i := range report.Alarms {
		if a := &report.Alarms[i]; a.Severity != status.Advice {
			fmt.Fprintln(h, a.Kind, a.Severity)
		}
	}
	return h.Sum32()
}
