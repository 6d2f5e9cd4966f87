package cluster

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/expiry"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/throttle"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Manager keeps this node in the mesh that mesh.conf names. An obstacle such as a full disk, a
// damaged file or a missing address never stops anything else from running: the Manager reports it
// and retries. It is safe for concurrent use.
//
//	Configure       ──▶ reconcile ──▶ a Member runs
//	reset, new key  ──▶     ├───────▶ off: the reason is reported, and it retries
//	                        └───────▶ removed: stays off until a reset
type Manager struct {
	*Current
	proc          Process
	hooks         Hooks
	log           *slog.Logger
	quiet         *throttle.Throttle // for messages that other hosts can cause
	alarms        *alarms.Set
	essentialKeys []string

	pending atomic.Pointer[configuration] // the newest one passed to Configure, until it is installed
	latest  atomic.Pointer[config.Mesh]   // the newest one that was not nil; it has the settings that need no new session
	wake    wakeup.Bell
	ctx     context.Context // ends at Stop
	cancel  context.CancelFunc

	mu            wakeup.Lock  // serialises changes of the membership; held during disk and network I/O
	path          string       // of mesh.conf; empty if the daemon reads none
	cfg           *config.Mesh // the wanted configuration; nil for no mesh
	reloaded      bool         // keys and certificates must be read again
	running       bool         // the goroutine of run has been started
	admission     *admission   // the one that waits for confirmation, or nil
	refound       bool         // an operator has reset this node, so it may form a new cluster
	expiryWarning string       // the last warning about the certificate's expiry

	unadmitted atomic.Bool // this start waits for the other members to confirm it
	// inherited replaces the key and certificate files until the mesh has started; nil without a restart.
	inherited atomic.Pointer[restart.Credentials]

	floating   atomic.Pointer[[]netip.Addr] // addresses that bind must not choose
	fenced     atomic.Bool                  // some instance of this node needs a lease, or would without standalone mode
	keyProblem atomic.Pointer[string]       // why the running mesh's key file is unusable; nil if it is fine
	standing   ipc.ConfigStanding           // as the session or the admission has found it last; belongs to the loop
	meshEdit   meshEditWatch                // belongs to the goroutine of run
	sources    sourceHistory                // belongs to the loop
	exposures  map[string]status.Alarm      // as reported last; belongs to the goroutine of run
	renewal    expiry.Renewal               // of the files of tls { }; belongs to the goroutine of run
}

// configuration is a mesh.conf and its path. cfg is nil for no mesh.
type configuration struct {
	cfg  *config.Mesh
	path string
}

// NewManager returns a Manager without a mesh. Call Configure to start one.
func NewManager(o Options) *Manager {
	mgr := &Manager{
		Current: o.Current, proc: o.Process, hooks: o.Hooks, log: o.Log, alarms: o.Alarms, essentialKeys: o.EssentialKeys,
		wake: wakeup.New(), quiet: throttle.New(time.Minute),
	}
	mgr.ctx, mgr.cancel = context.WithCancel(context.Background())
	mgr.SetFloating(nil)
	return mgr
}

// SetFloating sets the virtual addresses, which an interface or a subnet in bind never stands for.
func (mgr *Manager) SetFloating(addresses []netip.Addr) { mgr.floating.Store(&addresses) }

// SetFenced records whether any instance of this node needs a lease, or would without standalone mode.
func (mgr *Manager) SetFenced(fenced bool) { mgr.fenced.Store(fenced) }

// Configure sets the wanted mesh.conf, or nil for none. It never blocks. Of several calls in a row,
// the last one wins.
func (mgr *Manager) Configure(cfg *config.Mesh, path string) {
	if cfg != nil {
		mgr.latest.Store(cfg)
		mgr.state.CompareAndSwap(noMeshState, &meshState{Cluster: cfg.ClusterName})
	}
	mgr.pending.Store(&configuration{cfg, path})
	go mgr.installPending()
}

// installPending takes the newest configuration while it holds the lock, so the order in which
// several of its goroutines get the lock does not matter.
func (mgr *Manager) installPending() {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	next := mgr.pending.Swap(nil)
	if next == nil {
		return // an earlier goroutine has installed it
	}
	mgr.cfg, mgr.path = next.cfg, next.path
	mgr.reloaded = true
	if mgr.running {
		mgr.kick()
	} else if next.cfg != nil {
		mgr.running = true
		go mgr.run()
	}
}

func (mgr *Manager) kick() { mgr.wake.Ring() }

// Delays between two attempts to reconcile.
const (
	minBackoff               = time.Second
	maxBackoff               = 10 * time.Second
	certificateCheckInterval = time.Hour // while the mesh runs
)

func (mgr *Manager) run() {
	for delay := minBackoff; mgr.ctx.Err() == nil; {
		mgr.mu.Lock()
		err := mgr.reconcileLocked()
		cfg, path := mgr.cfg, mgr.path
		mgr.mu.Unlock()
		wait := certificateCheckInterval
		if errors.As(err, new(*notAdmittedError)) {
			wait = minBackoff/2 + rand.N(minBackoff) // jitter, so that two copies of a node do not retry in lockstep
		} else if errors.Is(err, lan.ErrNoAddress) {
			wait = minBackoff
		} else if err != nil {
			wait = delay
			delay = backoff.Double(delay, maxBackoff)
		} else {
			delay = minBackoff
		}
		mgr.sleep(cfg, path, wait)
	}
}

// sleep waits for d or a change, and watches mesh.conf, the keys, certificates, tokens and addresses meanwhile.
func (mgr *Manager) sleep(cfg *config.Mesh, path string, d time.Duration) {
	end, check := time.After(d), time.Tick(keyCheckInterval)
	for {
		mgr.reportExposures(cfg)
		mgr.reportMeshEdit(cfg, path)
		if m := mgr.member.Load(); m != nil {
			mgr.checkKeyFile(m.cfg.EncryptKeyFile)
			if m.mustRebind() || mgr.hasNewCertificates(m) {
				return
			}
		}
		select {
		case <-check:
			continue
		case <-end:
		case <-mgr.wake:
		case <-mgr.ctx.Done():
		}
		return
	}
}

// reconcileLocked starts, restarts or stops the Member to match the wanted configuration. If it
// returns an error, run retries.
func (mgr *Manager) reconcileLocked() error {
	if err := mgr.ctx.Err(); err != nil {
		return err
	}
	m := mgr.member.Load()
	if m != nil && !host.NewSession.IsNeeded(m.binding.cfg, mgr.cfg) && !m.binding.isOutdated.Load() {
		mgr.reloadCredentialsLocked(m)
		return nil
	}
	if m != nil {
		if mgr.cfg == nil {
			mgr.endSession(m, true)
		} else {
			changed := phrase.Either(m.binding.isOutdated.Load(), "the address that bind stands for", "mesh.conf")
			mgr.log.Info(changed + " has changed, restarting the cluster connections")
			mgr.member.Store(nil)
			m.stop(false)
		}
	}
	if a := mgr.admission; a != nil && (host.NewSession.IsNeeded(a.cfg, mgr.cfg) || a.binding.check(mgr.ctx, *mgr.floating.Load())) {
		mgr.closeAdmission()
	}
	if mgr.cfg == nil {
		mgr.setUnadmitted(false)
		if m != nil || mgr.Position() != Inside {
			mgr.continueAlone(Inside)
		}
		mgr.alarms.Clear("mesh")
		mgr.state.Store(noMeshState)
		return nil
	}
	if mgr.cfg.Fault != "" {
		if WasRemoved(mgr.cfg.DataDir) {
			mgr.continueAlone(Excluded)
		}
		mgr.setOff(mgr.cfg.Fault, false)
		return nil // the guardian watches the file and reloads when it is fixed
	}
	if err := forgetOtherCluster(mgr.cfg); err != nil {
		mgr.setOff(err.Error(), false)
		return err
	}
	if d := readRemoval(mgr.cfg.DataDir); d != nil {
		mgr.stayRemoved(d)
		return nil
	}
	m, err := mgr.admit()
	if errors.Is(err, errReplaced) {
		if err = mgr.renewLocked(mgr.cfg.DataDir); err == nil {
			m, err = mgr.admit()
		}
	}
	if errors.Is(err, errRemoved) {
		d := &removal{Cluster: mgr.cfg.ClusterName, At: time.Now()}
		_ = mgr.recordRemoval(mgr.cfg.DataDir, d) // it logs the error, and the next start asks again
		mgr.stayRemoved(d)
		return nil
	}
	if err != nil {
		isUnadmitted := errors.As(err, new(*notAdmittedError))
		mgr.setUnadmitted(isUnadmitted)
		mgr.setOff(err.Error(), isUnadmitted)
		return err
	}
	mgr.member.Store(m)
	mgr.setUnadmitted(false)
	mgr.alarms.Clear("mesh")
	was := mgr.state.Swap(&meshState{Cluster: mgr.cfg.ClusterName})
	mgr.proc.OnLoop(func() {
		if was.Off != "" {
			mgr.proc.Event(reasoncode.MeshStarted, "", "clustering is on again")
		}
		m.start()
	})
	if mgr.inherited.Swap(nil) != nil {
		mgr.reloaded = false // a restart is not a reload
		return nil
	}
	mgr.reloadCredentialsLocked(m)
	return nil
}

// admit asks for admission once, and returns the new Member if it is granted.
func (mgr *Manager) admit() (m *Member, err error) {
	if mgr.admission == nil {
		if mgr.admission, err = openAdmission(mgr.ctx, mgr.cfg, *mgr.floating.Load(), mgr.inherited.Load(), mgr.log); err != nil {
			return nil, err
		}
	}
	if err := mgr.admission.try(); err != nil {
		if !errors.As(err, new(*notAdmittedError)) {
			mgr.closeAdmission()
		}
		return nil, err
	}
	a := mgr.admission
	mgr.admission = nil
	return startMember(mgr, a)
}

func (mgr *Manager) closeAdmission() {
	mgr.admission.close()
	mgr.admission = nil
}

// setOff records why the mesh is off, and reports each new reason once. needsOperator is true if
// retrying alone cannot help.
func (mgr *Manager) setOff(reason string, needsOperator bool) {
	was := mgr.state.Load()
	text, advice := mgr.impactLocked()
	if was.Off == reason && was.Impact == text {
		return
	}
	mgr.state.Store(&meshState{Cluster: mgr.cfg.ClusterName, Off: reason, Impact: text})
	if !needsOperator {
		text += "; will retry"
	}
	mgr.log.Warn(text, "err", reason)
	alarm := status.NewAlarm(status.OfMesh, text+": "+reason+advice).Because(status.CauseClusteringOff)
	if IsWaivedUntilRepair(mgr.cfg) {
		alarm = alarm.As(status.Critical)
	}
	mgr.alarms.Raise("mesh", alarm)
	mgr.proc.Event(reasoncode.MeshOff, "", text+": "+reason)
}

// Stop leaves the mesh and stops retrying. It may block on a disk.
func (mgr *Manager) Stop() { mgr.stop(true) }

// HandOver is like Stop, but does not announce it, because the next control process follows at once.
func (mgr *Manager) HandOver() { mgr.stop(false) }

func (mgr *Manager) stop(announce bool) {
	mgr.cancel()
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	mgr.closeAdmission()
	mgr.member.Load().stop(announce)
}

// endSession stops a Member and the peer link. The node continues as a plain VRRP router.
func (mgr *Manager) endSession(m *Member, announce bool) {
	mgr.member.Store(nil)
	m.stop(announce)
	self, _ := nodeID(m.id.UUID())
	w := &ipc.Wire{Boot: m.peerLinkBoot() + 1, Self: self, SelfName: m.cfg.NodeName, Binds: m.peerLinkBinds()}
	for _, n := range m.mesh.View().Nodes {
		if id, ok := nodeID(n.UUID); ok && id != self {
			w.Gone = append(w.Gone, id)
		}
	}
	m.proc.OnLoop(func() { m.proc.SendVRRP(&ipc.Message{Wire: w}) })
}

// VRRPRestarted sends a new vrrp process everything it must know about the cluster. It runs on the
// loop.
func (mgr *Manager) VRRPRestarted() {
	if m := mgr.Member(); m != nil {
		m.resendPeerLink()
	} else if mgr.unadmitted.Load() {
		mgr.resetStanding()
	}
	if mgr.Position() != Inside {
		mgr.sendStanding()
	}
}
