package control

import (
	"context"
	"fmt"
	"os/user"
	"strconv"

	"github.com/keepmesh/keepmesh/daemon/control/notify"
	"github.com/keepmesh/keepmesh/daemon/facts"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/script"
	"github.com/keepmesh/keepmesh/daemon/settings"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func (p *process) prepareNotify(o *offer) error {
	o.notify.Hooks = map[notify.Object]notify.Hooks{}
	resolve := func(c *settings.Command) *script.Command {
		if c == nil {
			return nil
		}
		cmd, err := o.resolve(c, p.log) // nil after an error
		if err != nil {
			o.defect(p.log, "a notify script is disabled", "err", err)
		}
		return cmd
	}
	for _, h := range o.cfg.Hooks {
		o.notify.Hooks[notify.Object{Kind: ipc.ObjectKind(h.Kind), Name: h.Name}] = notify.Hooks{
			Master: resolve(h.Master), Backup: resolve(h.Backup), Fault: resolve(h.Fault), Stop: resolve(h.Stop), Any: resolve(h.Any),
			MasterRxLowerPri: resolve(h.MasterRxLowerPri), Deleted: resolve(h.Deleted), TellDeleted: h.Deleted != nil || h.DeletedBare,
			Mail: h.Mail, TellPriority: h.NotifyPriority, Leased: h.Leased,
		}
	}
	o.mail, o.notify.Mail = p.newMailer(o.cfg.Mail)
	for _, f := range o.cfg.FIFOs {
		fc := notify.FIFOConfig{Path: f.Path, VRRPOnly: f.VRRPOnly, LVSOnly: f.LVSOnly, Umask: o.cfg.Umask, Script: resolve(f.Script)}
		owner, err := facts.Get(o.facts, "account", f.User+":"+f.Group, func() (ids [2]*uint32, err error) {
			ids[0], ids[1], err = lookupAccount(f.User, f.Group)
			return ids, err
		})
		if fc.UID, fc.GID = owner[0], owner[1]; err != nil {
			o.defect(p.log, "cannot look up the FIFO's owner, so it belongs to the daemon's user", "fifo", f.Path, "err", err)
		}
		o.notify.FIFOs = append(o.notify.FIFOs, fc)
	}
	return nil
}

func (p *process) applyNotify(o *offer) {
	p.notifier.Inherit(&p.inherited.Control, p.inherited.files)
	if err := p.notifier.Apply(o.notify); err != nil {
		o.defect(p.log, "a FIFO cannot be used", "err", err)
	}
}

// stopNotify gives the last notify scripts child_wait_time to finish.
func (p *process) stopNotify() {
	scripts, cancel := context.WithTimeout(context.Background(), p.cfg.StopTime)
	defer cancel()
	if err := p.notifier.FlushLast(scripts); err != nil {
		p.log.Warn("killing notify scripts that still run at shutdown; raise child_wait_time to give them longer", "limit", p.cfg.StopTime)
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	p.notifier.Close(ctx)
}

// lookupAccount resolves a user and a group name. It returns nil IDs for an empty user name.
func lookupAccount(name, group string) (uid, gid *uint32, err error) {
	if name == "" {
		return nil, nil, nil
	}
	number := func(text string) *uint32 {
		n, _ := strconv.ParseUint(text, 10, 32) // the lookups give numbers
		return new(uint32(n))
	}
	u, err := user.Lookup(name)
	if err != nil {
		return nil, nil, fmt.Errorf("%w; create the user or name another", err)
	}
	uid, gid = number(u.Uid), number(u.Gid)
	if group != "" {
		g, err := user.LookupGroup(group)
		if err != nil {
			return uid, gid, fmt.Errorf("%w; create the group or name another", err)
		}
		gid = number(g.Gid)
	}
	return uid, gid, nil
}

// scriptObserver shows in status and events what happens to notify scripts.
type scriptObserver struct{ p *process }

// ScriptProblem implements notify.Observer.
func (o scriptObserver) ScriptProblem(of notify.Object, text string) {
	condition := fmt.Sprintf("%s %s %q", status.OfNotify, of.Kind, of.Name)
	if text == "" {
		o.p.alarms.Clear(condition)
		return
	}
	o.p.alarms.Raise(condition, status.Alarm{Severity: status.Warning, Text: text + ". Fix the script and run it by hand; a reload clears this warning"})
}

// Demoted implements notify.Observer.
func (o scriptObserver) Demoted(c notify.Change, reason string) {
	text := fmt.Sprintf("notifying the scripts of %s of %s because %s", c.Name, c.State, reason)
	o.p.log.Warn(text)
	o.p.event(reasoncode.ScriptsDemoted, c.Name, text)
	o.p.requestSnapshot() // the reply promotes them again if the lease was renewed after all
}

// notifyState passes a message of the vrrp process to scripts, FIFOs and mail.
func (p *process) notifyState(s *ipc.State) {
	change := notify.Change{Kind: s.Kind, Name: s.Name, State: string(s.To), Priority: s.Priority}
	if s.RxLowerPri || s.NewPriority {
		p.notifier.Notify(change)
	} else if !p.notifier.Transition(notify.Transition{Change: change, From: string(s.From), Mark: s.Mark, At: s.At, Successor: notify.Object(s.Successor)}) {
		p.requestSnapshot()
	}
}
