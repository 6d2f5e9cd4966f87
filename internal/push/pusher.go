package push

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/daemon/vrids"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// Settings are the Pusher's identity and dependencies.
type Settings struct {
	// Clouds moves the cloud addresses before this node tries a version, and checks them afterwards. It
	// may be nil.
	Clouds Clouds

	// Name is this node's, UUID its identity in the mesh.
	Name, UUID string
	// DataDir is data_dir of mesh.conf. RunDir is on a memory file system.
	DataDir, RunDir string
	Log             *slog.Logger
	Store           Store               // the replicated log
	Nodes           http.RoundTripper   // reaches the node-to-node API
	View            func() mesh.View    // all members, however long they have been off
	Last            func() ipc.Snapshot // the last snapshot of the vrrp process
	// Text returns the configuration that this process uses. Kept is called when its trial has
	// succeeded.
	Text func() Text
	Kept func()
	// UnicastAddrs returns the IPv6 addresses by which unicast_peer lists the members. It may be nil.
	UnicastAddrs func() []netip.Addr
	// Advise returns the problems that a configuration has with this node's mesh.conf. It may be nil.
	Advise func(*config.Config) []config.Problem
	// Risks returns how a configuration would harm this node's clients. It may be nil.
	Risks func(context.Context, *config.Config) []string
	// Failing names the checks of real servers that are down or have no result yet, and the virtual
	// servers that have gone down. The first call with the ID of a push marks its start.
	Failing func(ctx context.Context, push string) (failing, pending []string)
	// Leased returns the addresses of a configuration, and whether each would need a lease here.
	Leased func(*config.Config) map[netip.Addr]bool
	// Peer returns the other voter, if this node is one of exactly two. PeerIsDown queries that node,
	// and is false in any other cluster.
	Peer       func() (consensus.Server, bool)
	PeerIsDown func(context.Context) bool
	// NotVoting returns why this node is not ready for leases yet, or "".
	NotVoting func() string
	// LeasePaths describes the interfaces of this node, which runs the given instances, and its paths to the
	// members. With pings, it first tests the peer link as a lease would.
	LeasePaths func(ctx context.Context, instances []fencedefault.Instance, pings bool) fencedefault.Member
	// WithScripts adds the details of scripts to the checks of instances; nil adds nothing.
	WithScripts func([]ipc.InstanceStatus) []ipc.InstanceStatus
	// Undecided returns why the cluster cannot commit now, or "". Explain turns an error of the
	// store into a message that starts with cannot and ends with meanwhile.
	Undecided func() string
	Explain   func(err error, cannot, meanwhile string) error
	LAN       *lan.Client // probes addresses
	// HostAddresses lists the addresses of this host, as lan.OwnAddresses does.
	HostAddresses func(isVirtual map[netip.Addr]bool) ([]lan.OwnAddress, error)
	// HostRouting looks up routes of this host, as lan.RoutingTo does. It may be nil.
	HostRouting func(targets, sources []netip.Addr) lan.Routing
	// IsLinkDown reports whether an interface is missing, down or without carrier. It may be nil.
	IsLinkDown func(dev string) bool
	// Gateways returns the default gateways on an interface, and Listen captures adverts as
	// vrids.Listen does. Each may be nil, and then finds nothing.
	Gateways func(dev string) []netip.Addr
	Listen   func(ctx context.Context, interfaces []string, each func(vrids.Row)) error
	// Refuses reports whether a host refuses connections to its daemon. Room returns an error if
	// the disk has no space for a configuration. Now reads the clocks. Each may be nil for the
	// default.
	Refuses func(context.Context, netip.AddrPort) bool
	Room    func() error
	Now     func() clock.Time
	// Pause throttles the loops that watch the log, which changes constantly in a large cluster. It
	// returns false when the node leaves the mesh.
	Pause func() bool
	// tells the vrrp process whether this node's version may be outdated
	Stands func(configstore.Standing)
	// Unconfirmed sends an ipc.ConfigUnconfirmed to the vrrp process.
	Unconfirmed func(on bool)
}

// Store is the replicated log. consensus.Node implements it.
type Store interface {
	versionlog.Log
	Watch() <-chan struct{}
	Status() consensus.Status
	Logged() (consensus.State, error)
	CaughtUp() bool
	Led() bool
	HearsLeader() bool
	Leads() bool
}

// Text identifies the configuration that a process uses.
type Text struct {
	versions.Mark
	Hash    string
	NodeID  string // selects the @id lines
	Name    string // see settings.Control.NodeName
	OwnName bool   // see config.Options
	OwnFile string
	Loaded  *config.Bundle // the text of OwnFile that a member runs; nil with a pushed version
	Altered *config.Bundle // what runs in place of Loaded, if a reload has kept parts that an error would remove
	// Policy is the active fencing policy, and OwnPolicy that of mesh.conf.
	Policy, OwnPolicy string
	DataDir           string       // empty without a mesh
	Mesh              *config.Mesh // the active mesh.conf; nil without one
	NewErrors         []string     // settings.NewErrors.Keys
	// Interfaces has the interface that each subnet stands for; see config.Options.Chosen.
	Interfaces map[string]string
}

// Reads returns the ID with which this node would read a new configuration. A short name that it
// used before is not carried over, since another member may have the same one by now.
func (t Text) Reads(src config.Source) string {
	previous := t.NodeID
	if config.IsShort(previous, t.Name) {
		previous = ""
	}
	return config.ReadingID(src, t.Name, previous, t.Others()...)
}

// Others returns the names of the other members, which resolve short @id names.
func (t Text) Others() []string {
	if t.DataDir == "" {
		return nil
	}
	return configstore.In(t.DataDir).Others()
}

// Pusher manages this node's active version and its trial, and drives the running push while this
// node is the leader.
//
// The guardian reads the same journal, and rolls back at the deadline even if this process dies.
//
// The lock order is commands, change, and then the lock of a branch.
type Pusher struct {
	host host.Host
	set  Settings
	log  *slog.Logger
	disk configstore.Disk

	change   sync.Mutex                   // serialises changes of the active version
	prepared string                       // the push for which this node has stored all but its journal; guarded by change
	confirm  atomic.Pointer[confirmation] // the confirmation deadline that the leader last sent
	declared atomic.Bool                  // the log has the fencing policy of this node's mesh.conf
	leaves   atomic.Bool                  // this node has handed its addresses over for a trial
	// lastPresent is when this node was last known to be current, and attended is the last version
	// that was pushed while it was.
	lastPresent atomic.Int64
	attended    atomic.Uint64
	standAgain  atomic.Bool

	commands sync.RWMutex                  // read-locked by commands that write the history, and locked by a merge
	followed atomic.Pointer[versions.Head] // the head that follow has read last
	recheck  wakeup.Bell                   // makes watchOthers run at once

	history   *versionHistory
	prober    *reachProber
	detector  *duplicateDetector
	hosts     *hostAddressCache
	addresses *addressChecker

	peers   *peerClient
	diffs   diffCache
	edits   editCache
	missing missingCache

	attempt   atomic.Pointer[fenceAttempt] // the last one while this node was the leader
	review    atomic.Pointer[fenceReview]  // nil unless this node leads under an active default fence
	instances instanceCache

	life context.Context
	end  context.CancelFunc
	all  sync.WaitGroup
	// starting orders Start and Close: a node can leave the mesh before its queued start has run.
	starting sync.Mutex
}

// New returns a Pusher that serves requests at once. Its background work begins with Start.
func New(h host.Host, set Settings) *Pusher {
	if set.Refuses == nil {
		set.Refuses = refuses
	}
	if set.Now == nil {
		set.Now = clock.Now
	}
	if set.Room == nil {
		set.Room = configstore.In(set.DataDir).Room
	}
	c := &Pusher{host: h, set: set, log: set.Log, disk: configstore.In(set.DataDir).Beside(set.RunDir), peers: &peerClient{set.Nodes}}
	c.life, c.end = context.WithCancel(context.Background())
	c.recheck = wakeup.New()
	c.prober = &reachProber{
		name: set.Name, log: set.Log, probes: set.LAN, peers: c.peers,
		members: h.Members, last: set.Last, view: set.View, unicastAddrs: set.UnicastAddrs, refuses: set.Refuses,
	}
	c.detector = &duplicateDetector{log: set.Log, probes: set.LAN, last: set.Last, view: set.View, gateways: set.Gateways, isLinkDown: set.IsLinkDown, listen: set.Listen}
	c.hosts = &hostAddressCache{
		uuid: set.UUID, dataDir: set.DataDir, log: set.Log, peers: c.peers, last: set.Last, view: set.View, listOwn: set.HostAddresses, routing: set.HostRouting,
	}
	c.addresses = &addressChecker{name: set.Name, hosts: c.hosts, detector: c.detector, peers: c.peers, view: set.View, text: set.Text}
	c.history = &versionHistory{
		name: set.Name, uuid: set.UUID, dataDir: set.DataDir, life: c.life, log: set.Log,
		host: h, raft: set.Store, disk: c.disk, peer: set.Peer, now: set.Now,
	}
	c.history.loadBranch()
	c.history.findLostBranch()
	return c
}

// Start begins the background work, unless the service is closed already.
func (c *Pusher) Start() {
	c.publishID()
	c.starting.Lock()
	defer c.starting.Unlock()
	if c.life.Err() != nil {
		return
	}
	if c.history.hasUnshared() {
		c.history.publishBranch()
	}
	for _, run := range []func(){c.follow, c.watchOthers, c.lead, c.policies, c.learnFiles, c.awaitRepair} {
		c.all.Go(run)
	}
}

// wait blocks until either channel fires. It returns false if the service is closed.
func (c *Pusher) wait(news <-chan struct{}, again <-chan time.Time) bool {
	return c.waitEither(news, nil, again)
}

// waitEither is wait with two channels of news.
func (c *Pusher) waitEither(news, more <-chan struct{}, again <-chan time.Time) bool {
	select {
	case <-c.life.Done():
		return false
	case <-news:
	case <-more:
	case <-again:
	}
	return true
}

// Close stops the service. A version on trial is rolled back at its deadline.
func (c *Pusher) Close() {
	c.starting.Lock()
	c.end()
	c.starting.Unlock()
	c.all.Wait()
}

// Head returns the active version and the running push. It returns false while the replicated log
// is being replayed, which passes through pushes that have ended.
func (c *Pusher) Head() (versions.Head, bool) { return c.history.head() }

// Declared reports whether the log has recorded the fencing policy of this node's mesh.conf.
func (c *Pusher) Declared() bool { return c.declared.Load() }

const (
	proposeTime = 5 * time.Second // timeout for a small write to the log
	manyNodes   = 8               // from this size on, nodes fetch each other's files more slowly
)

// Find returns the Pusher of this node's mesh, or why there is none.
type Find func() (*Pusher, error)

// Routes registers the operator's API. signed returns the name of a request's author, which may be
// the one that the request gives.
func Routes(mux *http.ServeMux, find Find, signed func(r *http.Request, own string) string) {
	find.handle(mux, "GET /v1/config", func(c *Pusher, r *http.Request) (any, error) { return c.overview(r) })
	find.handle(mux, "GET /v1/config/text", func(c *Pusher, r *http.Request) (any, error) {
		q := host.QueryOf(r)
		n := q.Number("version")
		if q.Text("version") == "" {
			q.Invalid("version", "a number; /v1/config lists the versions")
		}
		if err := q.Err(); err != nil {
			return nil, err
		}
		b, err := c.history.text(n)
		if err != nil {
			return nil, err
		}
		return versions.BundleOf(b), nil
	})
	find.handle(mux, "GET /v1/config/differences", func(c *Pusher, r *http.Request) (any, error) { return c.diffs.get(r.Context(), c) })
	find.handle(mux, "GET /v1/config/files", func(c *Pusher, r *http.Request) (any, error) {
		q := host.QueryOf(r)
		away, skip := q.Flag("away"), q.List("skip")
		if err := q.Err(); err != nil {
			return nil, err
		}
		if away {
			return c.allFiles(r.Context())
		}
		if c.isSurvivor(r.Context()) {
			return c.survivorFiles(skip)
		}
		files, err := c.files(r.Context(), skip)
		if reason := c.blocked(); err != nil && reason != "" {
			return nil, errors.New(reason) // the missing quorum is the more useful error
		}
		return files, err
	})
	order(mux, find, "push", func(c *Pusher, r *http.Request, want *client.ConfigPush) (any, error) {
		if err := want.Pack(); err != nil {
			return nil, err
		}
		want.Who = signed(r, want.Who)
		if seen, ok := versions.Seen(r.Header.Get("If-Match")); ok {
			want.Base = &seen
		}
		return c.withVacancies(r.Context(), want, c.push)
	})
	order(mux, find, "plan", func(c *Pusher, r *http.Request, want *client.ConfigPush) (any, error) {
		if err := want.Pack(); err != nil {
			return nil, err
		}
		return c.withVacancies(r.Context(), want, c.plan)
	})
	for _, word := range []string{"confirm", "abort"} {
		find.handle(mux, "POST /v1/config/"+word, func(c *Pusher, r *http.Request) (any, error) {
			return struct{}{}, c.decide(r.Context(), word, signed(r, host.QueryOf(r).Text("who")))
		})
	}
	find.handle(mux, "POST /v1/config/detach", func(c *Pusher, r *http.Request) (any, error) {
		q := host.QueryOf(r)
		limit, force := q.Duration("for"), q.Flag("force")
		if q.Text("for") == "" {
			q.Invalid("for", "a duration such as 30m")
		}
		if err := q.Err(); err != nil {
			return nil, err
		}
		return struct{}{}, c.detach(r.Context(), limit, force)
	})
	find.handle(mux, "POST /v1/config/release", func(c *Pusher, r *http.Request) (any, error) {
		q := host.QueryOf(r)
		all := q.Flag("all")
		force := q.Flag("force")
		if err := q.Err(); err != nil {
			return nil, err
		}
		return struct{}{}, c.release(r.Context(), all, force)
	})
	find.handle(mux, "POST /v1/config/reattach", func(c *Pusher, r *http.Request) (any, error) {
		return struct{}{}, c.reattachNode(r.Context(), cmp.Or(host.QueryOf(r).Text("node"), c.set.Name))
	})
	order(mux, find, "preview", func(c *Pusher, r *http.Request, q *client.ConfigSwitch) (any, error) {
		return c.preview(r.Context(), q)
	})
}

// NodeRoutes registers the API for other nodes, which are already authenticated.
func NodeRoutes(mux *http.ServeMux, find Find) {
	order(mux, find, "order", func(c *Pusher, r *http.Request, o *configOrder) (any, error) {
		if c.history.hasUnshared() && o.Do == "apply" {
			return client.ConfigReport{Node: c.set.Name, Error: errHasBranch.Error()}, nil
		}
		return c.handleOrder(r.Context(), o), nil
	})
	order(mux, find, "news", func(c *Pusher, r *http.Request, known *versions.Agreed) (any, error) {
		peer, _ := link.PeerFrom(r.Context())
		return c.history.news(peer.Name, known)
	})
	order(mux, find, "reach", func(c *Pusher, r *http.Request, q *configReach) (any, error) {
		return c.prober.reach(r.Context(), q), nil
	})
	order(mux, find, "fencing", func(c *Pusher, r *http.Request, q *fenceQuery) (any, error) {
		return c.ownFenceFacts(r.Context(), q), nil
	})
	order(mux, find, "usage", func(c *Pusher, r *http.Request, q *usageRequest) (any, error) {
		return c.detector.usage(r.Context(), q), nil
	})
	order(mux, find, "check", func(c *Pusher, _ *http.Request, q *validateRequest) (any, error) {
		if c.history.hasUnshared() {
			return client.ConfigCheck{Node: c.set.Name, Error: errHasBranch.Error()}, nil
		}
		return c.check(q), nil
	})
	order(mux, find, "addresses", func(c *Pusher, _ *http.Request, _ *struct{}) (any, error) { return c.hosts.own() })
	find.handle(mux, "POST /v1/config/own", func(c *Pusher, _ *http.Request) (any, error) { return c.own() })
	find.handle(mux, "POST /v1/config/reattach", func(c *Pusher, r *http.Request) (any, error) {
		return struct{}{}, c.reattachNode(context.WithoutCancel(r.Context()), c.set.Name)
	})
}

func order[Q any](mux *http.ServeMux, find Find, word string, f func(*Pusher, *http.Request, *Q) (any, error)) {
	find.handle(mux, "POST /v1/config/"+word, func(c *Pusher, r *http.Request) (any, error) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, host.BodyError(err)
		}
		if !utf8.Valid(body) { // the decoder would replace those bytes
			return nil, host.BodyError(errors.New("JSON must be UTF-8, so send a file in another encoding as packed"))
		}
		q := new(Q)
		if err := json.NewDecoder(bytes.NewReader(body)).Decode(q); err != nil {
			return nil, host.BodyError(err)
		}
		return f(c, r, q)
	})
}

// replyTime is how long a client may take to read a reply.
const replyTime = time.Minute

// enough for the largest configuration and its metadata in JSON
const maxConfigBody = 4 * versions.MaxText

// handle registers a route that replies with f's result, or fails if there is no mesh.
func (find Find) handle(mux *http.ServeMux, pattern string, f func(*Pusher, *http.Request) (any, error)) {
	mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		c, err := find()
		if err != nil {
			host.Refuse(w, http.StatusConflict, err)
			return
		}
		r.Body = host.LimitBody(w, r, maxConfigBody)
		// The probes of a push can outlast the write timeout of a TCP listener. Not every writer has a deadline.
		controller := http.NewResponseController(w)
		_ = controller.SetWriteDeadline(time.Time{})
		answer, err := f(c, r)
		_ = controller.SetWriteDeadline(time.Now().Add(replyTime))
		if errors.Is(err, consensus.ErrFull) {
			host.Refuse(w, http.StatusInsufficientStorage, err)
			return
		}
		if err != nil {
			host.Refuse(w, http.StatusConflict, err)
			return
		}
		if out, ok := answer.(*client.Configs); ok {
			w.Header().Set("ETag", out.Tag())
		}
		host.Reply(w, answer)
	})
}

func (c *Pusher) overview(r *http.Request) (*client.Configs, error) {
	// Another node may have pushed a moment ago.
	if c.set.Store.Status().Quorum {
		ctx, cancel := context.WithTimeout(r.Context(), time.Second)
		defer cancel()
		_ = versionlog.Sync(ctx, c.history.current()) // on failure, the local state is good enough
	}
	// After a restart, wait until the log has been replayed. A pair reads it from the disk instead.
	_, isPair := c.set.Peer()
	for end := time.Now().Add(3 * time.Second); !isPair && c.history.behind(); time.Sleep(logPoll) {
		if time.Now().After(end) {
			return nil, errors.New("this node has just started and does not know the cluster's version yet; try again in a moment, or use another node")
		}
	}
	h, _, err := versionlog.Read(c.history.readable())
	if err != nil {
		return nil, err
	}
	out := &client.Configs{Head: h, Node: c.set.Name, Runs: c.host.ActiveConfig(), OwnFile: c.set.Text().OwnFile}
	out.IDs = c.fixedIDs()
	out.Probes = c.addresses.scans.progress()
	own := c.ownEdits()
	out.OwnEdited, out.OwnOutdated = len(own.Edits) > 0, own.Outdated
	for _, m := range c.set.View().Nodes {
		out.Members = append(out.Members, m.Name)
	}
	if h.Push != nil {
		out.Reports = c.progress(r.Context(), h.Push)
	}
	if h.Push != nil && !c.history.hasBranch() && !c.set.Store.Status().Quorum {
		out.CannotRecord = c.set.Undecided()
	}
	separateAdvice(out)
	return out, nil
}
