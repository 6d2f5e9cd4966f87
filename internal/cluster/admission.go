package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// admission is the phase before a Member starts. The node has its identity and port, and asks the
// others whether this start is the legitimate one, and not a copy of its disk (see package clonecheck).
// Meanwhile it sends nothing else, and only answers the same question from others.
type admission struct {
	ctx     context.Context // of the Manager; cancels the queries
	cfg     *config.Mesh
	id      *link.Identity
	keys    [][]byte // the cluster keys, the primary one first
	binding *binding
	port    *link.Listener
	tenure  *tenureFile
	machine clonecheck.Machine
	began   time.Time
	fresh   bool             // the identity was just created
	vouched bool             // an operator has confirmed that the previous machine stays off
	floor   clonecheck.Floor // what Raft must catch up to before it may vote
	server  *http.Server     // answers others while this node waits; nil until it has had to

	removed  atomic.Bool // a member has replied that this node was removed
	replaced atomic.Bool // the reply lets it join as a new node
	stayed   atomic.Bool // see clonecheck.Verdict.Stayed

	mu        sync.Mutex
	referrals []string // member addresses learned from replies, since others may have moved too
}

// openAdmission does the steps that can fail locally: it reads the keys and the identity, and opens
// the port.
func openAdmission(ctx context.Context, cfg *config.Mesh, floating []netip.Addr, inherited *restart.Credentials, log *slog.Logger) (*admission, error) {
	knownUUID, err := link.KnownUUID(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	bind, err := newBinding(ctx, cfg, floating)
	if err != nil {
		return nil, err
	}
	id, keys, err := openIdentity(cfg, inherited)
	if err != nil {
		return nil, err
	}
	port, err := link.Listen(link.Config{Bind: bind.addrs, Port: uint16(cfg.Port), Identity: id, Logger: log})
	if err != nil {
		return nil, err
	}
	s := openTenureFile(cfg.DataDir, id.UUID())
	port.TurnAway(s.superseded)
	return &admission{
		ctx: ctx, cfg: cfg, id: id, keys: keys, binding: bind, port: port, tenure: s,
		machine: thisMachine(cfg.DataDir), began: time.Now(), fresh: knownUUID == "",
	}, nil
}

// close releases the port. It is safe on nil.
func (a *admission) close() {
	if a != nil {
		a.stopServing()
		a.port.Close()
	}
}

func (a *admission) stopServing() {
	if a.server != nil {
		a.server.Close()
		a.server = nil
	}
}

// notAdmittedError says why the node must stay out of the mesh for now.
type notAdmittedError struct{ text string }

func (e *notAdmittedError) Error() string { return e.text }

// try queries the others once. It returns nil if this start is admitted, and errRemoved or
// errReplaced if the node was removed while it was down.
func (a *admission) try() error {
	v := clonecheck.Verdict{Next: clonecheck.Begin, Term: 1}
	if !a.fresh {
		application := a.queryRound(0)
		v = application.Judge()
		if v.Next == clonecheck.Bind {
			application = a.queryRound(v.Term)
			v = application.Judge()
		}
	}
	if err := a.ctx.Err(); err != nil {
		return err // the queries were cancelled, so the verdict means nothing
	}
	if a.replaced.Load() {
		return errReplaced
	}
	if a.removed.Load() {
		return errRemoved
	}
	if v.Lives != nil && v.Copy {
		a.vouched = false // or the copy would replace the original when that restarts
	}
	if v.Next != clonecheck.Begin {
		a.stayed.Store(v.Stayed)
		if err := a.tenure.update(func(r *tenureRecord) { r.Known, r.Copy = v.Known, v.Copy }); err != nil {
			return err
		}
		if a.server == nil {
			a.server = a.port.ServeHTTP(a.handler())
		}
		return &notAdmittedError{a.explain(&v)}
	}
	a.stopServing()
	if v.Place == clonecheck.Here {
		v.Floor.Term = 0 // the Raft store on this disk is the one that voted
	}
	a.floor = v.Floor
	if err := a.id.Enter(v.Term, v.Boot); err != nil {
		return err
	}
	if err := a.id.SetKeys(a.keys[0], a.keys[1:]...); err != nil {
		return err
	}
	return a.tenure.update(func(r *tenureRecord) {
		r.Term, r.Machine = v.Term, &a.machine
		r.Known, r.Copy = 0, false
		if v.Anew {
			r.Others.Met = nil
		}
	})
}

// explain says why a verdict keeps this node out, and what the operator can do.
func (a *admission) explain(v *clonecheck.Verdict) string {
	const reset = "run `keepmesh cluster reset` to make this host a separate node"
	switch {
	case v.Lives != nil && v.Copy:
		return fmt.Sprintf("data_dir is a copy of the one on the node at %s, which keeps its vote; %s", v.Lives.Addr, reset)
	case v.Lives != nil && v.Lives.Addr == "":
		return "the other nodes have only just started listening, and cannot yet rule out that another machine runs with this data_dir; this node joins automatically in a few seconds"
	case v.Lives != nil:
		return fmt.Sprintf("the node that owns this data_dir was heard at %s a few seconds ago; if that machine is off, this node joins automatically; if data_dir was copied from there, %s", v.Lives.Addr, reset)
	case v.Copy:
		return "data_dir is a copy of the one on another node, which is currently off and keeps its vote; " + reset + ", or `keepmesh cluster vouch` to replace that node permanently"
	}
	const vouch = "data_dir comes from another machine, which may still be running; if that machine stays off permanently, run `keepmesh cluster vouch` here"
	if v.Absent > 0 {
		return fmt.Sprintf("%s, or bring back %d more of the other voters at the previous address, which confirms the move automatically; if data_dir was copied, %s", vouch, v.Need-v.Have, reset)
	}
	return vouch + ", since other voters were moved as well and cannot confirm it; if data_dir was copied, " + reset
}

const (
	// quickQueryTimeout is how long a node that is still on the same machine waits for replies. A
	// moved one waits for queryTimeout.
	quickQueryTimeout = 500 * time.Millisecond
	// maxQueried limits the addresses that are queried in one round.
	maxQueried = 16
)

// queryRound queries all known addresses in parallel. It returns early if the first replies admit
// this start.
func (a *admission) queryRound(next uint64) clonecheck.Application {
	r := a.tenure.read()
	application := clonecheck.Application{
		Self: a.id.UUID(), Claim: clonecheck.Claim{Start: a.id.Boot(), Term: r.Term, Next: next, Waited: time.Since(a.began)},
		Machine: a.machine, Former: r.Machine, Commit: r.Commit, Known: r.Known, Copy: r.Copy, Vouched: a.vouched,
		Addrs: xslices.Map(a.port.Addrs(), netip.AddrPort.String), Voters: xslices.Map(r.Voters, savedVoter.id),
	}
	elsewhere := a.machine.Compare(r.Machine, nil) == clonecheck.Elsewhere
	timeout := quickQueryTimeout
	if elsewhere {
		timeout = queryTimeout
	}
	addrs := a.addressesToQuery(r.Voters, timeout)
	ctx, cancel := context.WithTimeout(a.ctx, timeout)
	defer cancel()
	claim := application.Claim
	for w, err := range host.AsCompleted(addrs, func(addr string) (clonecheck.Word, error) {
		w, err := a.query(ctx, addr, claim)
		if elsewhere && errors.Is(err, link.ErrOwnIdentity) {
			return clonecheck.Word{Heard: true, Addr: addr}, nil
		}
		return w, err
	}) {
		if err == nil {
			application.Words = append(application.Words, w)
		}
		if application.Judge().Next == clonecheck.Begin {
			return application
		}
	}
	application.Complete = true
	return application
}

// addressesToQuery returns the addresses of nodes that may know this one, the voters first. A DNS
// outage only shortens the list.
func (a *admission) addressesToQuery(voters []savedVoter, timeout time.Duration) (out []string) {
	add := func(addr string) {
		ap, err := netip.ParseAddrPort(addr)
		isOther := err == nil && !slices.Contains(a.port.Addrs(), ap)
		if isOther && !slices.Contains(out, addr) && len(out) < maxQueried {
			out = append(out, addr)
		}
	}
	for _, v := range voters {
		if v.UUID != a.id.UUID() {
			add(v.Addr)
		}
	}
	for _, addr := range resolveSeeds(a.ctx, a.cfg, timeout) {
		add(addr)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, ap := range a.referrals {
		add(ap)
	}
	for _, ap := range readAddresses(a.cfg.DataDir) {
		add(ap.String())
	}
	return out
}

func resolveSeeds(ctx context.Context, cfg *config.Mesh, timeout time.Duration) []string {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return slices.Concat(host.Parallel(cfg.Join, func(seed string) []string {
		name, port := splitSeed(cfg, seed)
		ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", name) // an IP address resolves to itself
		return xslices.Map(ips, func(ip netip.Addr) string { return net.JoinHostPort(ip.Unmap().String(), port) })
	})...)
}

// query sends a claim to one node and returns its attestation.
func (a *admission) query(ctx context.Context, addr string, c clonecheck.Claim) (clonecheck.Word, error) {
	var peer link.Peer
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		conn, err := a.port.Dial(ctx, link.API, addr)
		if err == nil {
			peer, _ = link.PeerOf(conn)
		}
		return conn, err
	}}
	q := url.Values{
		"start":  {strconv.FormatUint(c.Start, 10)},
		"term":   {strconv.FormatUint(c.Term, 10)},
		"next":   {strconv.FormatUint(c.Next, 10)},
		"waited": {c.Waited.String()},
	}
	s, err := host.Get[claimReply](ctx, transport, addr, claimPath+"?"+q.Encode())
	if err != nil {
		return s.Word, err
	}
	if record := a.tenure.read(); record.isAheadOf(&s) {
		return clonecheck.Word{}, errReplaced // Member.checkRemoved reports it
	}
	if s.Removed {
		a.replaced.Store(s.Rejoin)
		a.removed.Store(true)
		return clonecheck.Word{}, errRemoved
	}
	a.mu.Lock()
	for _, member := range s.Members {
		if !slices.Contains(a.referrals, member) {
			a.referrals = append(a.referrals, member)
		}
	}
	a.mu.Unlock()
	s.Old = s.Node == ""
	s.Node = peer.UUID // authenticated by the link
	return s.Word, nil
}

// handler answers the claims of other nodes while this one waits itself.
func (a *admission) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+claimPath, func(w http.ResponseWriter, r *http.Request) {
		peer, _ := link.PeerFrom(r.Context())
		word, err := a.tenure.attest(peer.UUID, parseClaim(r.URL.Query()), clonecheck.Life{Ago: time.Since(a.began), Answered: -1})
		if err != nil {
			host.Refuse(w, http.StatusInternalServerError, err)
			return
		}
		word.Node = a.id.UUID()
		word.Product = a.machine.Product
		word.Waits = true
		word.Stayed = a.stayed.Load()
		host.Reply(w, claimReply{Word: word})
	})
	return mux
}
