// Package alerting delivers the cluster's alarms to the journal, to notify_alarm and by mail. Package
// incident makes the decisions.
//
// Every node gossips an [incident.Member], keeps a copy of the ledger and logs its messages. The
// reporter polls the status, exchanges the ledger with each node whose copy differs, and has one node
// deliver each message. All of that runs outside the process's loop, so it never delays a failover.
package alerting

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/monitor/incident"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/scriptoutput"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

const (
	gossipKey = "alarms"
	// startDelay is how long a new process leaves the reporting to others. It has to find them first,
	// or it would report them as down and repeat their messages.
	startDelay = 8 * time.Second
	// idleTick is how often an idle node checks for activity.
	idleTick = 5 * time.Second
	// A check reads the gossip of all members, so all but the reporter check less often in a large cluster.
	tickPerMember = 400 * time.Millisecond
	maxIdleTick   = 20 * time.Second
	// pollTimeout exceeds the long timeouts of a query, and of its repeat after a failover.
	pollTimeout = 10 * time.Second
	// largePoll is the number of instances on all nodes from which a poll takes noticeable memory.
	largePoll = 500
)

// Settings connect a Service to its process. All fields are required.
type Settings struct {
	Log  *slog.Logger
	Node func() string // returns this node's name
	// Activity returns a value that changes when something happens on this node. It must be cheap.
	Activity func() uint32
	// MeshActivity is the same for changes of the membership. Every node sees those itself, so it is not
	// gossiped.
	MeshActivity func() uint32
	// ShowVerdict gets each change of the verdict, as a sentence.
	ShowVerdict func(string)
}

// Config is the part of the configuration that the Service uses.
type Config struct {
	Cluster   string // empty without a mesh
	IsWitness bool
	Senders   map[incident.Channels]Sender // by channel
	Filter    incident.MailFilter
	// ProgramSkipped says why a witness skips notify_alarm, as a clause without a subject; empty on other nodes.
	ProgramSkipped string
	// Dirs are where the ledger is stored, in order of preference.
	Dirs []string
}

// Service is the delivery of alarms on one node. It is safe for concurrent use.
type Service struct {
	host   host.Host
	set    Settings
	ctx    context.Context // ends when the node stops reporting
	cancel context.CancelFunc
	wake   wakeup.Bell
	start  sync.Once
	store  store

	mu         sync.Mutex
	cfg        Config
	ledger     incident.Ledger
	hash       uint64 // of ledger
	channels   map[incident.Channels]*channel
	members    []incident.Member // this node first
	partitions incident.Partitions
	isReporter bool
	isPaused   bool                    // for a restart
	attempts   map[attemptKey]*attempt // those in progress for other nodes

	// Only run uses the remaining fields.
	readyAt  time.Time
	tracker  incident.Tracker
	pacer    incident.Pacer
	activity map[string]uint32 // of each member, and of the mesh under "", at the last step

	shownVerdict string
}

// New returns a Service, which starts at the first Apply.
func New(h host.Host, set Settings) *Service {
	s := &Service{host: h, set: set, wake: wakeup.New(), channels: newChannels(), attempts: map[attemptKey]*attempt{}}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Subscriptions returns the service's part in the process. The caller adds Prepare, which calls Apply.
func (s *Service) Subscriptions() host.Service {
	return host.Service{
		Name: "alarm delivery", Report: s.report,
		Stopping: s.cancel, Quiesce: s.cancel, Stop: s.awaitDeliveries, StopInBackground: true,
		AwaitIdle: s.awaitIdle, Pause: s.pause, HandOver: s.handOver, NodeReset: s.reset,
		Routes:     func(mux *http.ServeMux) { mux.HandleFunc("POST /v1/preflight/notify", s.serveTest) },
		PeerRoutes: s.peerRoutes,
	}
}

// Apply activates a configuration, and retries waiting messages with it.
func (s *Service) Apply(cfg Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cfg = cfg
	for _, c := range s.channels {
		c.retries.Hurry()
		c.refusal = nil
	}
	s.start.Do(func() { go s.run() })
	s.wake.Ring()
}

func (s *Service) config() Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cfg
}

func (s *Service) run() {
	s.readyAt = time.Now().Add(startDelay)
	s.load()
	for s.ctx.Err() == nil {
		pause := s.step()
		select {
		case <-time.After(pause + rand.N(pause/4)): // or polls could keep missing a periodic fault
		case <-s.wake:
		case <-s.ctx.Done():
		}
	}
	s.elect() // another node can take over before this one has left
}

// step does what is due, and returns the time until the next step.
func (s *Service) step() time.Duration {
	members, isReporter := s.elect()
	if !isReporter {
		s.tracker, s.pacer = incident.Tracker{}, incident.Pacer{}
		s.followVerdict(incident.Reporter(members))
		if !members[0].IsReady {
			return idleTick
		}
		return min(max(idleTick, time.Duration(len(members))*tickPerMember), maxIdleTick)
	}
	s.exchange(members) // first, because a new reporter must know what its predecessor has sent
	activity := map[string]uint32{"": s.set.MeshActivity()}
	for _, m := range members {
		activity[m.Name] = m.Activity
	}
	if !maps.Equal(activity, s.activity) {
		s.activity = activity
		s.pacer.Stir()
	}
	var seen *incident.Observation
	if s.pacer.IsDue(time.Now()) || s.deliveryNeedsPoll() {
		seen = s.poll(members)
	}
	if hasWaiting := s.startDeliveries(seen); hasWaiting || s.pacer.IsBusy() {
		return incident.FastPoll
	}
	return idleTick
}

// elect reads the gossip of the other members, decides whether this node is the reporter, and gossips
// the result.
func (s *Service) elect() (members []incident.Member, isReporter bool) {
	members = []incident.Member{{Name: s.set.Node(), Activity: s.set.Activity()}}
	for name, value := range s.host.PeerValues(gossipKey) {
		m := incident.Member{Name: name}
		if json.Unmarshal(value, &m) == nil {
			members = append(members, m)
		}
	}
	s.mu.Lock()
	self := &members[0]
	self.IsReady = s.ctx.Err() == nil && time.Now().After(s.readyAt)
	self.IsWitness = s.cfg.IsWitness
	self.IsReporter = s.isReporter
	self.Ledger = s.hash
	for c := range s.cfg.Senders {
		self.Channels |= c
	}
	self.IsReporter = incident.Reporter(members) == self.Name
	wasAlone := len(s.members) == 1
	s.members, s.isReporter = members, self.IsReporter
	if wasAlone && len(members) > 1 {
		for _, c := range s.channels {
			c.retries.Hurry() // the network is back, or another node can deliver
		}
	}
	s.partitions.SetMembers(members, time.Now())
	s.mu.Unlock()

	if self.IsReady || s.ctx.Err() != nil { // nodes that start together have enough to gossip
		value, _ := json.Marshal(self)       // its fields cannot fail
		_ = s.host.Publish(gossipKey, value) // it fails without a mesh, where nobody needs it
	}
	return members, self.IsReporter
}

// poll queries the cluster's status, and records the incidents that have started or ended. It returns
// nil if the query has failed.
func (s *Service) poll(members []incident.Member) *incident.Observation {
	ctx, cancel := context.WithTimeout(s.ctx, pollTimeout)
	defer cancel()
	began := time.Now()
	now := s.host.Status(host.WithCheckOutput(host.WithLongTimeouts(ctx))) // or each busy node would be probed and reported
	if ctx.Err() != nil {
		if s.ctx.Err() == nil {
			s.set.Log.Warn("the poll for alarms has timed out, so alarm messages may be late; check this host's load", "timeout", pollTimeout)
		}
		return nil // it shows this node's shutdown or stall, and nothing about the others
	}
	s.shareVerdict(scriptoutput.Hide(now.Summary())) // systemd shows it to every user
	in := incident.Input{Observation: incident.Observe(&now, s.config().Filter), Now: began, Reporter: members[0].Name}
	for _, m := range members {
		in.Channels |= m.Channels
	}
	var added, lost []incident.Message
	poll := incident.Poll{Nodes: len(now.Members), Instances: len(now.Instances)}
	hasChanged := s.update(func(l *incident.Ledger) {
		s.partitions.Observe(&in.Observation, began)
		added, lost = s.tracker.Step(l, &in)
		poll.HasOpen = l.HasOpen()
		if len(added) > 0 {
			s.channels[incident.Mail].retries.HurryPartial(l)
		}
	})
	poll.IsWatching = s.tracker.IsWatching()
	s.pacer.Polled(began, poll)
	s.journal(added)
	for m := range slices.Values(lost) {
		kind := phrase.Either(m.Pending.Has(incident.Mail), status.OfAlarmMail, status.OfAlarmProgram)
		s.set.Log.Warn("dropping an undelivered alarm message", "text", m.Text) // which may quote a script, so status gets only the code
		s.set.Log.Error("an alarm message could not be delivered and was dropped; run `keepmesh preflight --notify`", logalarm.RaiseAs(kind), "reason", m.Reason)
	}
	if hasChanged {
		s.exchange(members)
	}
	if max(poll.Nodes, 1)*poll.Instances >= largePoll && !poll.IsWatching {
		debug.FreeOSMemory() // an idle process would keep those megabytes for minutes
	}
	return &in.Observation
}
