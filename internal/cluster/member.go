package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/link"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Member is this node during one mesh session: its identity, the shared port, gossip and Raft. Its
// methods may be called from any goroutine unless they say otherwise.
type Member struct {
	manager  *Manager
	proc     Process
	cfg      *host.SessionConfig
	log      *slog.Logger
	ctx      context.Context // ends with the session
	cancel   context.CancelFunc
	stopOnce sync.Once

	id      *link.Identity
	tenure  *tenureFile
	machine clonecheck.Machine // that this session runs on
	began   time.Time
	fresh   bool // the identity was created for this session
	// wasMemberBefore is set if data_dir has the addresses of the members of an earlier session.
	wasMemberBefore bool
	isLeaving       atomic.Bool // this node knows of its removal, and the session is about to end

	certificates atomic.Pointer[watchedChain] // see expiryAlarms
	renewalAlarm atomic.Pointer[status.Alarm] // nil unless the files of tls { } were unusable at the last read

	returns sync.Map // by name, the time.Time at which a dead member was last seen alive again

	binding       *binding
	port          *link.Listener
	transport     *http.Transport             // to the API of other members; keeps connections open for a while
	server        atomic.Pointer[http.Server] // the API for other members
	mesh          *mesh.Mesh
	raft          *consensus.Node
	raftForGossip atomic.Pointer[consensus.Node] // raft, for callbacks of gossip, which starts earlier
	voters        leaseVoters

	names      atomic.Pointer[map[string]string] // the content of namesFile
	saving     sync.Mutex                        // held by whileRunning
	savedAddrs string                            // the content of addressesFile, as written last
	claimants  sync.Map                          // claimant by UUID
	requests   sync.Map                          // the running requests of other nodes, as *peerRequest keys

	keys        *keyring
	rotator     *keyRotator
	invitations *invitationStore

	recheck        wakeup.Bell // makes watch handle the current view again
	successorSince time.Time   // since when a successor waits for the lost peer's place; belongs to watch
	isNameSaved    bool        // saveName has nothing left to do; belongs to watch
	savedCluster   string      // as written last by saveCluster; belongs to watch
	oversizeSince  time.Time   // since when this leader sees more nodes than the stated size; belongs to watch

	sizeAdvice atomic.Pointer[status.Alarm] // nil unless the cluster stays larger than its stated size
	isAhead    atomic.Bool                  // a node with an older log has replaced this one; see isAheadOf

	vrrpStarts atomic.Uint64 // restarts of the vrrp process in this session

	// The remaining fields belong to the loop.
	sentPeerLink *ipc.Wire            // what the vrrp process was sent last; nil if everything must be sent
	sentSpeeds   *[]ipc.Speed         // the same for failover speeds
	sentSources  []netip.Addr         // the previous source addresses, as published last
	sentUnicast  []byte               // the value of unicastAddressesKey, as published last
	since        map[string]time.Time // by instance, the start of its state as published last
	pairKeys     map[string][32]byte  // peer link keys by a member's UUID and public key
}

// openIdentity loads or creates this node's identity and reads the cluster keys and the
// operator's certificates unless they are inherited.
func openIdentity(cfg *config.Mesh, inherited *restart.Credentials) (id *link.Identity, keys [][]byte, err error) {
	var pem *link.PEM
	if inherited != nil && len(inherited.Keys) > 0 {
		keys, pem = inherited.Keys, &link.PEM{CA: inherited.CA, Cert: inherited.Cert, Key: inherited.Key}
	} else if keys, err = readKeys(cfg.EncryptKeyFile); err != nil {
		return nil, nil, err
	}
	ic := link.IdentityConfig{Cluster: cfg.ClusterName, Name: cfg.NodeName, DataDir: cfg.DataDir, Key: keys[0], Others: keys[1:]}
	if cfg.TLS.CA != "" {
		ic.TLS = &link.TLSFiles{CA: cfg.TLS.CA, Cert: cfg.TLS.Cert, Key: cfg.TLS.Key}
		ic.PEM = pem
	}
	id, err = link.OpenIdentity(ic)
	return id, keys, err
}

// startMember starts gossip and Raft on an admitted port. They retry network failures for ever.
func startMember(mgr *Manager, a *admission) (*Member, error) {
	cfg, id, port := a.cfg, a.id, a.port
	m := &Member{
		manager: mgr, proc: mgr.proc, cfg: host.SessionConfigOf(cfg), log: mgr.log,
		id: id, tenure: a.tenure, machine: a.machine, began: time.Now(), fresh: a.fresh,
		binding: a.binding, port: port, transport: port.HTTPTransport(),
		pairKeys: map[string][32]byte{}, recheck: wakeup.New(),
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	known := readAddresses(cfg.DataDir)
	m.wasMemberBefore = len(known) > 0
	var raftStarted chan struct{}
	// A new node delays its first gossip until it has a Raft state to announce. One that was a
	// member before must not, since others may be waiting for it.
	if len(known) == 0 {
		raftStarted = make(chan struct{})
		defer close(raftStarted)
	}
	m.names.Store(new(readNames(cfg.DataDir)))
	mgr.alarms.ForgetRefusals()
	var err error
	m.mesh, err = mesh.Start(mesh.Config{
		Hold: raftStarted, Identity: id, Link: port, Key: a.keys[0], Others: a.keys[1:], Role: mesh.Role(cfg.Role), Seeds: cfg.Join, Known: known, Logger: mgr.log,
		Removed: m.isRemoved, Superseded: a.tenure.superseded,
		ProbeInterval: host.GossipProbeInterval, ProbeTimeout: host.GossipProbeInterval / 2, GossipInterval: host.GossipProbeInterval / 2,
	})
	if err != nil {
		port.Close()
		return nil, err
	}
	raft, err := consensus.Start(consensus.Config{
		ServerID: id.UUID(), Name: cfg.NodeName, Cluster: cfg.ClusterName, Addr: port.Addrs()[0].String(), DataDir: cfg.DataDir,
		Role: consensus.Role(cfg.Role), BootstrapExpect: cfg.BootstrapExpect, Link: port,
		Members: m.peers, Publish: func(l consensus.Local) { m.mesh.SetConsensus(mesh.Consensus(l)) }, Logger: mgr.log,
		Heartbeat: RaftHeartbeat, LeaseVoters: voterIDs, Leased: m.usesLeases, Expired: m.reportExpiry, Refound: mgr.refound,
		Guarded: func(key string) bool { return key == votersKey },
		Bulk:    func(key string) bool { return host.CheckUserKey(key) == nil }, Essential: mgr.isEssential,
		Floor: consensus.Floor{Term: a.floor.Term, Commit: consensus.Last(a.floor.Commit)},
	})
	if err != nil {
		_ = m.mesh.Shutdown()
		port.Close()
		return nil, err
	}
	m.raft = raft
	m.keys = newKeyring(cfg.EncryptKeyFile, a.keys, id, m.mesh)
	m.invitations = &invitationStore{raft: raft, primaryKeyID: m.keys.primaryID, explain: m.ExplainError}
	m.rotator = &keyRotator{
		name: cfg.NodeName, uuid: id.UUID(), keys: m.keys, peers: m.peers, view: m.View, state: raft.State,
		transport: m.transport, newTransport: port.HTTPTransport, revokeInvitations: m.invitations.revokeAll, event: m.proc.Event,
	}
	m.voters.saved = readVoters(cfg.DataDir, id.UUID(), raft.StoredClusterID())
	m.raftForGossip.Store(raft)
	port.Exclude(m.isExcluded)
	mgr.hooks.Created(m)
	return m, nil
}

// Context ends with the session.
func (m *Member) Context() context.Context { return m.ctx }

// Config returns the settings of mesh.conf that cannot change within the session.
func (m *Member) Config() *host.SessionConfig { return m.cfg }

// LatestConfig returns mesh.conf as of the last reload.
func (m *Member) LatestConfig() *config.Mesh { return m.manager.latest.Load() }

// UUID returns this node's identity in the mesh.
func (m *Member) UUID() string { return m.id.UUID() }

// IsNew reports whether this node's identity was created for this session.
func (m *Member) IsNew() bool { return m.fresh }

// Machine identifies the machine that this node runs on.
func (m *Member) Machine() clonecheck.Machine { return m.machine }

// Addr returns the address that identifies this node.
func (m *Member) Addr() netip.Addr { return m.port.Addrs()[0].Addr() }

// Addrs returns all addresses that the mesh is bound to.
func (m *Member) Addrs() []netip.Addr { return xslices.Map(m.port.Addrs(), netip.AddrPort.Addr) }

// Gossip returns the session's membership and gossip.
func (m *Member) Gossip() *mesh.Mesh { return m.mesh }

// Raft returns the session's replicated store.
func (m *Member) Raft() *consensus.Node { return m.raft }

// Transport reaches the API that members serve for each other.
func (m *Member) Transport() *http.Transport { return m.transport }

// SinglePath reports whether the mesh is bound to only one address.
func (m *Member) SinglePath() bool { return len(m.port.Addrs()) == 1 }

func (m *Member) isRemoved(uuid string) bool {
	raft := m.raftForGossip.Load()
	return raft != nil && raft.State().Removed[uuid]
}

// RaftHeartbeat is Raft's heartbeat and election timeout.
const RaftHeartbeat = ipc.RaftHeartbeat

// start serves the other members and starts the background work. It runs on the loop.
func (m *Member) start() {
	m.server.Store(m.port.ServeHTTP(m.membersOnly(m.manager.hooks.PeerHandler())))
	m.port.Welcome(m.handleJoin)
	go m.watch(m.mesh.Watch())
	go m.maintainPeerLink(m.mesh.Watch())
	go m.maintainVoters()
	m.proc.Event(reasoncode.MeshStarted, "", fmt.Sprintf("%s joins %s on %s", m.cfg.NodeName, m.cfg.ClusterName, m.port.Addrs()[0]))
	m.manager.hooks.Started(m)
}

const (
	largeCluster      = 8 // members above which background work is throttled
	throttleDelay     = 300 * time.Millisecond
	joinThrottleDelay = time.Second // while members are joining
)

// IsLarge reports whether the cluster is so large that background work is throttled. It is safe on
// nil.
func (m *Member) IsLarge() bool { return m != nil && m.mesh.Size() > largeCluster }

// Throttle pauses in a large cluster, where something changes all the time, before the caller
// handles the next change. It returns false if the session ends meanwhile.
func (m *Member) Throttle() bool {
	if !m.IsLarge() {
		return true
	}
	if m.mesh.Coming() {
		return clock.Wait(m.ctx, joinThrottleDelay)
	}
	return clock.Wait(m.ctx, throttleDelay)
}

// peers converts the gossip view, this node included, for package consensus.
func (m *Member) peers() (out []consensus.Peer) {
	for _, n := range m.mesh.View().Nodes {
		out = append(out, consensus.Peer{
			UUID: n.UUID, Name: n.Name, Addr: n.Addr.String(), Role: consensus.Role(n.Role),
			Alive: n.Status == mesh.Alive || n.Status == mesh.Suspect, Left: n.Status == mesh.Left, Boot: n.Boot,
			Local: consensus.Local(n.Consensus), MaintenanceEnd: maintenanceEnd(n.Digest.Wire.Maintenance),
		})
	}
	return out
}

// Alive returns the other members that are alive or suspect. It is safe on nil.
func (m *Member) Alive() []mesh.Node {
	if m == nil {
		return nil
	}
	view := m.mesh.View()
	return slices.DeleteFunc(view.Nodes, func(n mesh.Node) bool {
		return n.UUID == view.Self || n.Status != mesh.Alive && n.Status != mesh.Suspect
	})
}

// stop ends the session. announce tells the others that this node leaves; it is false if the node
// comes back at once. stop is safe on nil.
func (m *Member) stop(announce bool) {
	if m == nil {
		return
	}
	m.stopOnce.Do(func() {
		m.cancel()
		ended := make(chan struct{})
		go func() {
			if err := m.raft.TransferLead(transferTimeout); err != nil {
				m.log.Debug("the other voters have to elect a leader", "err", err)
			}
			_ = m.raft.Shutdown()
			close(ended)
		}()
		if announce {
			if err := m.mesh.Leave(leaveTimeout); err != nil {
				m.log.Debug("leaving the cluster", "err", err)
			}
		}
		<-ended
		m.transport.CloseIdleConnections()
		_ = m.mesh.Shutdown()
		m.port.Close()
		if s := m.server.Load(); s != nil {
			s.Close() // also closes the connections that other members keep open
		}
		m.whileRunning(func() {}) // waits for a write in progress
	})
}

// leaveTimeout bounds the announcement that this node leaves. The daemon's shutdown waits for it.
const leaveTimeout = 30 * time.Millisecond

// transferTimeout bounds the transfer of Raft's leadership, which takes a few milliseconds unless the
// successor hangs. The daemon's shutdown waits for it.
const transferTimeout = 250 * time.Millisecond

// queryTimeout bounds a query to another node.
const queryTimeout = 2 * time.Second
