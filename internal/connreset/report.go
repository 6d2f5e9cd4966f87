package connreset

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/connreset/connlist"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const (
	// reportDelay is how long after the last notified client the event is recorded, so that one
	// event covers a takeover.
	reportDelay = 200 * time.Millisecond
	// unsharedAlarm is how long no backup may have a list before that is an alarm.
	unsharedAlarm = 10 * time.Second
)

// reportNotified records the events that are due, and returns when the next one is.
func (s *Service) reportNotified() time.Duration {
	next, due := connlist.Never, map[string]int{}
	s.mu.Lock()
	for name, i := range s.instances {
		switch {
		case i.unreported == 0:
		case i.reportAt <= s.now():
			due[name], i.unreported = i.unreported, 0
		default:
			next = min(next, i.reportAt)
		}
	}
	s.mu.Unlock()
	for name, count := range due {
		s.host.Event(reasoncode.ClientsNotified, name, fmt.Sprintf("notified the clients of %s to the previous holder", phrase.Plural(count, "TCP connection")))
	}
	return next
}

// Report adds the connection counts and the alarms to this node's status.
func (s *Service) Report(n *status.Node) {
	members := s.host.Members()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.instances) == 0 {
		return
	}
	alarm := func(instance, format string, args ...any) {
		n.Alarms = append(n.Alarms, status.NewAlarm(status.OfConnections, fmt.Sprintf(format, args...)).WithInstance(instance))
	}
	note := func(format string, args ...any) {
		n.Alarms = append(n.Alarms, status.NewAlarm(status.OfConnections, fmt.Sprintf(format, args...)).As(status.Advice))
	}
	switch {
	case s.listErr != nil:
		alarm("", "end_connections has no effect (%v). The kernel needs CONFIG_INET_TCP_DIAG", s.listErr)
	case errors.Is(s.closeErr, unix.EOPNOTSUPP):
		note("end_connections notifies clients but cannot close sockets, because the kernel lacks CONFIG_INET_DIAG_DESTROY")
	case s.closeErr != nil:
		alarm("", "end_connections cannot close sockets (%v). The daemon needs CAP_NET_ADMIN", s.closeErr)
	}
	switch {
	case s.trackErr != nil && s.strictFirewall:
		alarm("", "end_connections cannot notify clients through this node's firewall (%v). Load nf_conntrack_netlink, or set net.netfilter.nf_conntrack_tcp_loose=1", s.trackErr)
	case s.trackErr != nil:
		note("end_connections misses redirected and translated ports (%v). Load nf_conntrack_netlink", s.trackErr)
	}
	routers := routersOf(members)
	for x := range xslices.Refs(n.Instances) {
		i := s.instances[x.Name]
		if i == nil {
			continue
		}
		c, unshared := s.summarize(i)
		x.Connections = c
		if c.Unlisted > 0 {
			alarm(x.Name, "%s has %s beyond the limit of %d on this node. Their clients will not be notified of a failover",
				x.Name, phrase.Plural(c.Unlisted, "TCP connection"), connlist.MaxConns)
		}
		if min(unshared, s.now()-i.aloneAt) >= unsharedAlarm && slices.ContainsFunc(routers.peers(i), peer.IsBackup) {
			alarm(x.Name, "no backup has the connection list of %s, so its clients will not be notified of a failover. "+
				"Check that the backups are reachable, upgraded and have end_connections", x.Name)
		}
		if i.notifyErr != nil && x.IsMaster() {
			alarm(x.Name, "the clients of %s were not notified of the takeover (%v). Check the firewall and CAP_NET_RAW", x.Name, i.notifyErr)
		}
	}
}

// summarize adds up the lists of an instance's addresses. unshared is the longest time for which no
// backup has confirmed one of them.
func (s *Service) summarize(i *instance) (c *ipc.Connections, unshared time.Duration) {
	c = &ipc.Connections{Closed: i.closed, Notified: i.notified}
	now, first := s.now(), true
	for _, a := range i.addresses {
		list, held := s.ledger.Summary(now, a.key)
		if !held {
			continue
		}
		c.Listed += list.Listed
		c.Unlisted += list.Unlisted
		c.AgeMS = max(c.AgeMS, (now - list.PolledAt).Milliseconds())
		unshared = max(unshared, now-list.SharedAt)
		if first {
			c.Backups, first = list.Backups, false
		}
		c.Backups = slices.DeleteFunc(c.Backups, func(node string) bool { return !slices.Contains(list.Backups, node) })
	}
	return c, unshared
}
