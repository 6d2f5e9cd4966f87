// Package peerstatus collects the status reports of the other members, and diagnoses those that do
// not reply.
//
//	GET /v1/node ──▶ a report
//	   └─ no reply ──▶ probe the host (TCP, UDP, ARP, MTU) ──▶ what is wrong with it
//	                   ask a third member to relay         ──▶ a report, or else its last gossip
package peerstatus

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan/hostprobe"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/service/snapshot"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// Gossip is the membership view of a running mesh. mesh.Mesh implements it.
type Gossip interface {
	View() mesh.View
	Ping(*mesh.Node) error
}

// Collector queries the other members during one mesh session. All fields are required. It is safe
// for concurrent use.
type Collector struct {
	Name   string // of this node
	Gossip Gossip
	// Transport reaches the API that members serve for each other.
	Transport http.RoundTripper
	// LastSnapshot returns what the vrrp process reported last.
	LastSnapshot func() ipc.Snapshot
	// HostSign returns the result of the background ARP probes of a silent member.
	HostSign func(*mesh.Node) (sign status.Sign, lossy bool)
	// SuspectMTU returns the packet size that is known to be lost on the path to a slow member, or 0.
	SuspectMTU func(*mesh.Node, time.Time) int
	Log        *slog.Logger
}

// Reports is ReportsOf for the members that gossip knows.
func (c *Collector) Reports(ctx context.Context, relay bool) ([]status.Member, []status.Node) {
	return c.ReportsOf(ctx, host.WithoutReplaced(c.Gossip.View()), relay)
}

// ReportsOf returns the members of a view, and one report for each member except this node. A member that does
// not reply in time is described from gossip. With relay, other members are first asked to fetch
// its report.
func (c *Collector) ReportsOf(ctx context.Context, view mesh.View, relay bool) ([]status.Member, []status.Node) {
	longestRTT := maxRTT(&view)
	others := host.Others(&view)
	reports := make([]status.Node, len(others))
	var all sync.WaitGroup
	for _, i := range slowestFirst(others) {
		n := &others[i]
		all.Go(func() { reports[i] = c.report(ctx, &view, n, cmp.Or(n.RTT, longestRTT), relay) })
	}
	all.Wait()
	members := Members(view)
	return members, reports
}

// slowestFirst returns the indexes of the members, starting with those that gossip does not consider
// alive. Their timeouts then run while this node is busy with the other requests.
func slowestFirst(members []mesh.Node) []int {
	var doubtful, alive []int
	for i := range members {
		if members[i].Status == mesh.Alive {
			alive = append(alive, i)
		} else {
			doubtful = append(doubtful, i)
		}
	}
	return append(doubtful, alive...)
}

// errSilentHost is the cause with which a request is canceled when its host accepts no connection.
var errSilentHost = errors.New("the host is silent")

// report fetches the report of one member. It gives up early if the member's host is silent.
func (c *Collector) report(ctx context.Context, view *mesh.View, n *mesh.Node, rtt time.Duration, relay bool) status.Node {
	if n.Unheard { // no report is requested, because another node may have its address by now
		return status.Node{Name: n.Name, UUID: host.PlainID(n.UUID), Unheard: true, Signs: c.diagnose(ctx, n, shortDiagnosis(0, rtt)).signs}
	}
	began := time.Now()
	timeout, silence := replyTimeout(n), hostprobe.QuickWait
	isPatient := host.HasLongTimeouts(ctx) && (n.Status == mesh.Alive || n.Status == mesh.Suspect)
	if isPatient {
		timeout, silence = longReplyTimeout, 2*hostprobe.ReplyTimeout
	}
	whole := ctx
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	delay := hostprobe.QuickWait + time.Duration(len(view.Nodes))*perMemberDelay
	diagnose := sync.OnceValue(func() diagnosis {
		if isPatient || isHeardRecently(n) {
			return c.diagnose(ctx, n, fullDiagnosis)
		}
		return c.diagnose(ctx, n, shortDiagnosis(time.Since(began), rtt))
	})
	if n.Status == mesh.Dead { // gossip has not heard from it for seconds
		delay = 0
		go diagnose()
	}
	hostCheck := time.AfterFunc(delay, func() {
		if hostprobe.IsSilent(ctx, host.APIAddrs(n), silence+rtt) {
			giveUp(errSilentHost)
		}
	})
	defer hostCheck.Stop()
	var pings *pingBurst
	if n.Status != mesh.Alive {
		pings = c.ping(n)
	}
	report, err := fetchReport(ctx, c.Transport, host.APIAddrs(n))
	if err != nil {
		report = c.reportOfSilent(ctx, view, n, diagnose, relay)
		report.Signs.Untrusted = errors.Is(err, link.ErrOtherKey)
		again, hasReturned := c.retryReturning(whole, n, report.Signs.Port)
		if !hasReturned {
			return report
		}
		report = again
	}
	report.Signs = status.Signs{Address: n.Addr.String()}
	if pings != nil {
		if pings.hasTimedOut() { // the member may have been stalled or cut off until it replied
			pings = c.ping(n)
		}
		report.Signs.UDP = pings.result()
		if report.Signs.UDP == status.Silent {
			_, report.Signs.Lossy = c.HostSign(n)
		}
	}
	return report
}

// retryReturning repeats the request to a lost member whose port accepts connections. The first request may
// be from before the repair of the network, and would make the daemon look stalled.
func (c *Collector) retryReturning(ctx context.Context, n *mesh.Node, port status.Sign) (report status.Node, hasReturned bool) {
	if port != status.Answers || n.Status == mesh.Alive {
		return report, false
	}
	ctx, cancel := context.WithTimeout(ctx, replyTimeout(n))
	defer cancel()
	report, err := fetchReport(ctx, c.Transport, host.APIAddrs(n))
	return report, err == nil
}

// reportOfSilent describes a member whose report could not be fetched.
func (c *Collector) reportOfSilent(ctx context.Context, view *mesh.View, n *mesh.Node, diagnose func() diagnosis, relay bool) status.Node {
	indirect, hostIsUp := make(chan status.Node, 1), make(chan struct{})
	go func() {
		report, relayed := status.Node{}, false
		if relay && n.Status != mesh.Dead { // no member reaches a dead node
			delay := 2 * hostprobe.MinSilence
			if errors.Is(context.Cause(ctx), errSilentHost) {
				delay = 0
			}
			select {
			case <-hostIsUp: // it is only busy, and relayed requests would make it busier
			case <-time.After(delay):
				report, relayed = c.relayedReport(ctx, view, n)
			}
		}
		if !relayed {
			report = FromDigest(n)
		}
		indirect <- report
	}()
	found := diagnose()
	signs := found.signs
	if signs.Port == status.Answers && n.Status == mesh.Alive {
		signs.LostSize = c.SuspectMTU(n, time.Now())
	}
	up := !signs.Port.Nothing()
	if up {
		close(hostIsUp)
	}
	report := <-indirect
	report.Signs = signs
	if up {
		report.Via = "" // it was only late; the path is not cut
	} else if report.Via != "" {
		report.Signs.UDP = found.pings.result()
	}
	// A host that is silent in every way counts as gone even before gossip notices.
	report.Late = !report.Live && n.Status == mesh.Alive && !found.gone
	return report
}

// isHeardRecently reports whether gossip has just heard from a member, which is then more likely busy
// than gone.
func isHeardRecently(n *mesh.Node) bool {
	return n.Status == mesh.Alive && n.Contact >= 0 && n.Contact < 2*host.GossipProbeInterval
}

// replyTimeout returns how long a member may take to reply. The age of its last probe does not count:
// gossip probes the members in turn, and learns of a member's return before it probes it again.
func replyTimeout(n *mesh.Node) time.Duration {
	if n.Status == mesh.Alive {
		return 4 * snapshot.ReplyTimeout
	}
	return snapshot.ReplyTimeout + 50*time.Millisecond
}

// longReplyTimeout replaces replyTimeout for a decision. It allows for a TLS handshake on an
// overloaded machine, and for the second that a member waits for its vrrp process.
const longReplyTimeout = 3 * time.Second

// perMemberDelay is what each member adds to the time that replies take, since this node reads them
// one after another.
const perMemberDelay = 250 * time.Microsecond

func maxRTT(view *mesh.View) (rtt time.Duration) {
	for n := range xslices.Refs(view.Nodes) {
		rtt = max(rtt, n.RTT)
	}
	return rtt
}

// fetchReport requests a member's report at all its addresses and returns the first reply.
func fetchReport(ctx context.Context, t http.RoundTripper, addrs []netip.AddrPort) (n status.Node, err error) {
	path := "/v1/node"
	if host.HasLongTimeouts(ctx) {
		path += "?slow"
	}
	for n, err = range host.AsCompleted(addrs, func(a netip.AddrPort) (status.Node, error) {
		return host.Get[status.Node](ctx, t, a.String(), path)
	}) {
		if err == nil {
			break
		}
	}
	return n, err
}

// Members converts a gossip view to the member list of status.
func Members(view mesh.View) (out []status.Member) {
	for _, n := range view.Nodes {
		member := status.Member{Name: n.Name, Addr: n.Addr.String(), Role: string(n.Role), Status: string(n.Status), UUID: n.UUID, Capability: int(n.Capability)}
		if n.Role != mesh.Witness {
			member.Wire = xslices.Map(host.PeerLinkAddrs(&n), netip.AddrPort.String)
		}
		out = append(out, member)
	}
	return out
}

// FromDigest builds the report of a silent member from what it gossiped last. Times are converted
// to this node's clock.
func FromDigest(n *mesh.Node) status.Node {
	out := status.Node{
		Name: n.Name, UUID: host.PlainID(n.UUID), AsOf: n.AsOf,
		MACs: slices.Concat(n.Digest.Wire.MACs, n.Digest.Wire.OtherMACs), VirtualMACs: n.Digest.Wire.OtherMACs,
	}
	clockOffset := time.Duration(0)
	if !n.Heard.IsZero() {
		out.AsOf = n.Heard // its own clock may be wrong
		clockOffset = n.AsOf.Sub(n.Heard)
	}
	if n.Status == mesh.Suspect || n.Status == mesh.Dead {
		out.Lost = n.Heard
		if n.Contact >= 0 && time.Since(out.Lost) > n.Contact {
			out.Lost = time.Now().Add(-n.Contact)
		}
	}
	if m := n.Digest.Wire.Maintenance; m != nil {
		out.Maintenance = &status.Maintenance{Since: m.Since.Add(-clockOffset), Reason: m.Reason, Strict: m.Strict}
		if !m.Until.IsZero() {
			out.Maintenance.Until = m.Until.Add(-clockOffset)
		}
	}
	for _, i := range n.Digest.Instances {
		s := ipc.InstanceStatus{
			Name: i.Name, Family: i.Family, VRID: i.VRID, Interface: i.Interface, State: i.State, Since: i.Since.Add(-clockOffset),
			Priority: i.Priority, Effective: i.Effective, Reason: i.Reason, VIPs: i.VIPs, Verdict: i.Verdict,
		}
		if i.Source.IsValid() {
			s.Source = i.Source.String()
		}
		out.Instances = append(out.Instances, s)
	}
	return out
}
