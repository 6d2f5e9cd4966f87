package operator

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// In a drill the holder's vrrp process really fails, and the successor measures everything with its
// own clock:
//
//	called node ──▶ successor: watches the address on the LAN ──▶ holder: stalls or dies
//	                    │ the last reply; its own takeover; the holder's return
//	                    ▼
//	                the report
//
// Nothing has to be undone: a stalled process resumes, and a dead one is restarted.

// rehearsal is a drill's order to the successor, and breakdown its order to the holder.
type rehearsal struct {
	Way      string `json:"way"`
	Instance string `json:"instance"`
	Holder   string `json:"holder"`
	By       string `json:"by"`
}

type breakdown struct {
	Way string        `json:"way"`
	For time.Duration `json:"for"`
	By  string        `json:"by"`
}

// how long a holder may take to return, in addition to its timer
const returnTime = 5 * time.Second

// drill checks that all of the holder's instances have a successor, and has the first successor run
// the drill.
func (o *Operator) drill(ctx context.Context, want *client.Drill) (client.Drilled, error) {
	defer o.noteMove()
	out := client.Drilled{Way: want.Way}
	if want.Way != client.Frozen && want.Way != client.Killed {
		return out, host.Errorf(http.StatusBadRequest, "%q is not a kind of drill; use resign, %s or %s", want.Way, client.Frozen, client.Killed)
	}
	s := host.StatusForDecision(ctx, o.host)
	plan, err := failover.New(&s, want.What, "", false)
	if err != nil {
		return out, err
	}
	first := plan.Moves[0]
	if first.Foreign {
		return out, &failover.Refusal{Why: first.From + ", which holds " + first.Instance + ", is not a member of the cluster", Try: "--way resign moves it"}
	}
	drilled := failover.Instances(&s, want.What)[0]
	var also []string
	held := []*status.Instance{drilled}
	for n := range s.Instances {
		i := &s.Instances[n]
		if i.Owner != first.From {
			continue
		}
		if err := failover.Followed(&s, s.Selector(i)); err != nil {
			return out, fmt.Errorf("everything that %s holds would move: %w", first.From, err)
		}
		if i == drilled {
			continue
		}
		if _, err := failover.New(&s, s.Selector(i), "", false); err != nil {
			return out, fmt.Errorf("everything that %s holds would move: %w", first.From, err)
		}
		also = append(also, i.Name)
		held = append(held, i)
	}
	watching, stopWatch := context.WithCancel(ctx)
	defer stopWatch()
	heard := o.startWatch(watching, first.From, held)
	err = o.host.Call(ctx, first.To, "/v1/node/rehearse", rehearsal{want.Way, drilled.NameOn(first.To), first.From, want.By}, &out)
	out.Also, out.Within = also, predictedTime(drilled, want.Way)
	if err != nil || out.To == out.From {
		return out, err
	}
	if silent := o.findSilentInDrill(ctx, &s, heard(), drilled.Name, out.To); silent != nil {
		moved := xslices.Map(held, func(i *status.Instance) client.HandedOver {
			return client.HandedOver{Instance: i.Name, From: first.From}
		})
		return out, o.goBack(ctx, &s, moved, want.By, silent)
	}
	return out, nil
}

// predictedTime returns the failover time for a kind of drill, or 0 if VRRP's timers apply. Without a
// lease, the quick takeover needs a silent host, and the kernel of a frozen holder still replies.
func predictedTime(i *status.Instance, way string) time.Duration {
	isLeased := i.Fencing.Policy == config.PolicyQuorum
	if i.Replaced == nil || (way == client.Frozen && !isLeased) {
		return 0
	}
	return time.Duration(i.Replaced.WithinMS) * time.Millisecond
}

// breakDown is the holder's part. It stalls or kills the vrrp process.
func (o *Operator) breakDown(order *breakdown) error {
	if o.set.Fail == nil {
		return errors.New("this node is not part of a drill")
	}
	o.host.Event(reasoncode.Drill, "", fmt.Sprintf("a drill by %s: the vrrp process is %s", order.By, order.Way))
	o.set.Fail(&ipc.Fail{Kill: order.Way == client.Killed, For: order.For})
	return nil
}

// findHolder returns a Watch of an instance's first address, once its holder has replied.
func (o *Operator) findHolder(ctx context.Context, i *ipc.InstanceStatus, holder string) (*lan.Watch, error) {
	p, address, err := o.set.Open(i)
	if err != nil {
		return nil, err
	}
	w := lan.NewWatch(p, address)
	if err := w.Until(ctx, 4*lan.Gap, func() (bool, error) { return !w.Last.IsZero(), nil }); err != nil {
		w.Close()
		return nil, fmt.Errorf("nothing was done, because %s does not answer for %s on the LAN of %s: %w", holder, address, o.name(), err)
	}
	return w, nil
}

func (o *Operator) rehearse(ctx context.Context, order *rehearsal) (client.Drilled, error) {
	out := client.Drilled{Way: order.Way, Instance: order.Instance, From: order.Holder}
	snap, err := o.host.Snapshot(ctx)
	if err != nil {
		return out, err
	}
	i := snap.Named(order.Instance)
	if i == nil || !i.IsBackup() {
		return out, host.Errorf(http.StatusConflict, "%s is no longer a backup of %s", o.name(), order.Instance)
	}
	if i.Routed {
		return out, host.Errorf(http.StatusConflict, "nothing was done, because a cloud provider moves %s and it cannot be watched on the LAN; use --way resign", i.Name)
	}
	on := lan.ByLAN(&snap, i)[0]
	w, err := o.findHolder(ctx, on, order.Holder)
	if home := lan.Outside(&snap, i); errors.Is(err, lan.ErrSilent) && home.Interface != on.Interface {
		// The members may be isolated from each other on the address's LAN. Linux replies on any interface.
		w, err = o.findHolder(ctx, home, order.Holder)
	}
	if err != nil {
		return out, err
	}
	r := rehearsing{o: o, order: order, out: &out, w: w, usual: i.Master}
	defer r.w.Close()
	r.advert, r.down = time.Duration(i.AdvertMS)*time.Millisecond, time.Duration(i.DownMS)*time.Millisecond
	out.Earliest, out.Latest = r.down-r.advert, r.down
	r.holder = r.w.By
	still := stallTime(i)
	out.Failed = time.Now()
	if err := o.host.Call(ctx, order.Holder, "/v1/node/fail", breakdown{order.Way, still, order.By}, nil); err != nil {
		return out, err
	}
	r.since = time.Now()
	if err := r.w.Until(ctx, still+returnTime, func() (bool, error) { return r.takenOver(ctx) }); err != nil || out.To == order.Holder {
		return out, err
	}
	r.since = time.Now()
	back := client.HandedOver{Instance: order.Instance, From: out.To, To: order.Holder}
	err = r.w.Until(ctx, still+r.down+returnTime, func() (bool, error) { return r.returned(&back) })
	if err == nil {
		out.Back = &back
	}
	if errors.Is(err, lan.ErrSilent) {
		err = nil // the successor keeps the address, for example with nopreempt
	}
	return out, err
}

type rehearsing struct {
	o     *Operator
	order *rehearsal
	out   *client.Drilled
	w     *lan.Watch

	holder       netif.MAC // the MAC address that replied before the drill
	usual        string    // the source of the holder's adverts
	advert, down time.Duration
	since        time.Time // announcements before it belong to an earlier phase
}

// takenOver times the takeover by this node's own state, or by another router's announcement. The
// holder is probed only once a second, so it may have replied for longer than Released says.
func (r *rehearsing) takenOver(ctx context.Context) (bool, error) {
	w, out := r.w, r.out
	announced := w.Announced.After(r.since)
	snap, _ := r.o.set.Last()
	if announced {
		snap = r.refreshed(ctx, &snap)
	}
	now, err := r.instanceIn(&snap)
	if err != nil {
		return false, err
	}
	switch {
	case now.IsMaster():
		out.To, out.Released, out.Reached = r.o.name(), w.Last, now.Since
	case announced && now.Master != "" && now.Master != r.usual:
		// Another router was faster, such as a keepalived, which is invisible while it is a backup.
		out.To, out.Released, out.Reached = r.o.nameOf(now.Master), w.Before, w.Announced
	case announced && w.By == r.holder && now.Master == r.usual && snap.At.After(w.Announced) && heardSince(&now, snap.At, r.since):
		// The holder's process was restarted, and has taken the address back.
		out.To, out.Released, out.Reached = r.order.Holder, w.Before, w.Announced
	default:
		return false, nil
	}
	if out.Released.Before(out.Failed) {
		out.Released = out.Failed
	}
	return true, nil
}

// heardSince reports whether a snapshot taken at some time has an advert from after since.
func heardSince(i *ipc.InstanceStatus, at, since time.Time) bool {
	return slices.ContainsFunc(i.Heard, func(h ipc.Heard) bool {
		return h.Priority > 0 && at.Add(-time.Duration(h.AgeMS)*time.Millisecond).After(since)
	})
}

func (r *rehearsing) returned(back *client.HandedOver) (bool, error) {
	w := r.w
	snap, _ := r.o.set.Last()
	now, err := r.instanceIn(&snap)
	if err != nil {
		return false, err
	}
	announced := w.Announced.After(r.since)
	if r.out.To != r.o.name() {
		// A router that is preempted holds until it hears the advert that comes with the announcement.
		back.Released, back.Reached = w.Announced, w.Announced
		return now.Master == r.usual && announced && w.By == r.holder, nil
	}
	if now.IsMaster() {
		return false, nil
	}
	// A holder that preempts announces the address before this node has released it.
	switch back.Released = now.Since; {
	case announced && w.Announced.After(back.Released):
		back.Reached = w.Announced
	case announced:
		back.Reached = back.Released
	default:
		back.Reached = w.Last
	}
	return announced || w.Last.After(back.Released), nil
}

// refreshTimeout is short, because the address is not watched while the drill waits for a snapshot.
const refreshTimeout = 100 * time.Millisecond

// refreshed returns a new snapshot, or the cached one if the vrrp process is late. A backup that hears
// another holder has no transition, so its cached snapshot can miss a takeover that lasts under a second.
func (r *rehearsing) refreshed(ctx context.Context, cached *ipc.Snapshot) ipc.Snapshot {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	if snap, err := r.o.host.Snapshot(ctx); err == nil {
		return snap
	}
	return *cached
}

// instanceIn returns the drill's instance in a snapshot.
func (r *rehearsing) instanceIn(snap *ipc.Snapshot) (ipc.InstanceStatus, error) {
	if i := snap.Named(r.order.Instance); i != nil {
		return *i, nil
	}
	return ipc.InstanceStatus{}, fmt.Errorf("%s is no longer configured", r.order.Instance)
}

// nameOf returns the name of the member with this advert source, or else the address.
func (o *Operator) nameOf(source string) string {
	for _, n := range o.host.Members() {
		for _, i := range n.Digest.Instances {
			if i.Source.IsValid() && i.Source.String() == source {
				return n.Name
			}
		}
	}
	return source
}
