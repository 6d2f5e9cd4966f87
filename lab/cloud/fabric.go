// Package cloud has mock cloud APIs for testing code that moves addresses: EC2 with its metadata
// service, and Hetzner Cloud. They are validated against the providers' own clients. Serve their
// handlers in a lab host or on loopback.
//
// The mocks do not model how long a change takes in a real cloud, or when reads are stale. A test
// sets that with Slow, Stale and Break.
package cloud

import (
	"cmp"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/lab/script"
)

// Move is one change of an address's assignment. An empty name means unassigned.
type Move struct {
	Address  netip.Addr
	From, To string
	At       time.Time // when the API received the change
	Arrives  time.Time // when the network follows
}

// Fabric tracks three views of each address: its last assignment through the API, what API reads
// return, and where the network delivers its packets.
type Fabric struct {
	mu      sync.Mutex
	moves   []Move
	slow    time.Duration
	stale   time.Duration
	frozen  time.Time // reads return the state at this time; zero: not frozen
	deliver func(Move)
	faults  []Fault
	calls   []Call
}

// Call records one request to the mock API.
type Call struct {
	Name string
	At   time.Time
}

// Fault describes how calls fail.
type Fault struct {
	Call    string        // the affected call, such as AssignPrivateIpAddresses or "POST assign"; "" means all
	Times   int           // how many calls are affected; 0 means until Mend
	Delay   time.Duration // before the call is executed
	Made    bool          // the call takes effect despite the fault
	Mute    bool          // no reply
	Status  int           // reply with this status, Code and Message; 0 means the normal reply
	Code    string
	Message string
}

// Slow makes the network follow API changes after a delay.
func (f *Fabric) Slow(d time.Duration) { f.mu.Lock(); f.slow = d; f.mu.Unlock() }

// Stale makes reads return the state of d ago.
func (f *Fabric) Stale(d time.Duration) { f.mu.Lock(); f.stale = d; f.mu.Unlock() }

// Freeze makes all later reads return the current state.
func (f *Fabric) Freeze() { f.mu.Lock(); f.frozen = time.Now(); f.mu.Unlock() }

// Break adds a fault. The first fault that matches a call applies.
func (f *Fabric) Break(fault Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	fault.Times = cmp.Or(fault.Times, -1)
	f.faults = append(f.faults, fault)
}

// Mend removes all injected faults.
func (f *Fabric) Mend() { f.mu.Lock(); f.faults = nil; f.mu.Unlock() }

// Deliver registers fn to be called, in its own goroutine, whenever the network has followed a
// change.
func (f *Fabric) Deliver(fn func(Move)) { f.mu.Lock(); f.deliver = fn; f.mu.Unlock() }

// Put moves an address as the provider's console does, without a call.
func (f *Fabric) Put(address netip.Addr, to string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.put(address, to)
}

// Holder returns where the API was last asked to put the address. The network may not have followed
// yet.
func (f *Fabric) Holder(address netip.Addr) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.assigned(address)
}

// Moves returns all moves so far, oldest first.
func (f *Fabric) Moves() []Move {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.moves)
}

// Calls returns all API requests so far, oldest first.
func (f *Fabric) Calls() []Call {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

// put is Put with f.mu held.
func (f *Fabric) put(address netip.Addr, to string) {
	now := time.Now()
	move := Move{Address: address, From: f.assigned(address), To: to, At: now, Arrives: now.Add(f.slow)}
	if move.From == to {
		return
	}
	f.moves = append(f.moves, move)
	if deliver := f.deliver; deliver != nil {
		time.AfterFunc(f.slow, func() { deliver(move) })
	}
}

// before returns where the API had an address assigned some time ago.
func (f *Fabric) before(address netip.Addr, ago time.Duration) string {
	until := time.Now().Add(-ago)
	return f.last(address, func(m Move) bool { return !m.At.After(until) })
}

// delivered returns where the network delivers an address.
func (f *Fabric) delivered(address netip.Addr) string {
	now := time.Now()
	return f.last(address, func(m Move) bool { return !m.Arrives.After(now) })
}

func (f *Fabric) last(address netip.Addr, counts func(Move) bool) string {
	for _, m := range slices.Backward(f.moves) {
		if m.Address == address && counts(m) {
			return m.To
		}
	}
	return ""
}

// addresses returns the sorted addresses that are at a place according to the view where.
func (f *Fabric) addresses(at string, where func(netip.Addr) string) (found []netip.Addr) {
	for _, m := range f.moves {
		if !slices.Contains(found, m.Address) && where(m.Address) == at {
			found = append(found, m.Address)
		}
	}
	slices.SortFunc(found, netip.Addr.Compare)
	return found
}

// shown returns where API reads show an address.
func (f *Fabric) shown(address netip.Addr) string {
	if !f.frozen.IsZero() {
		return f.before(address, time.Since(f.frozen))
	}
	return f.before(address, f.stale)
}

// assigned returns the address's last assignment through the API.
func (f *Fabric) assigned(address netip.Addr) string { return f.before(address, 0) }

// arrived records a call, and returns the fault that applies to it.
func (f *Fabric) arrived(name string) Fault {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, Call{Name: name, At: time.Now()})
	for i := range f.faults {
		fault := &f.faults[i]
		if fault.Times != 0 && (fault.Call == "" || fault.Call == name) {
			fault.Times--
			return *fault
		}
	}
	return Fault{}
}

// serve executes a call, unless a fault prevents it, and writes the reply. fail and do return a
// status and a body.
func (f *Fabric) serve(w http.ResponseWriter, r *http.Request, name string, fail func(Fault) (int, string), do func() (int, string)) {
	fault := f.arrived(name)
	time.Sleep(fault.Delay) // even if the client has left, since the provider has the request
	var status int
	var text string
	if fault.Made || fault.Status == 0 && !fault.Mute {
		f.mu.Lock()
		status, text = do()
		f.mu.Unlock()
	}
	if fault.Mute {
		<-r.Context().Done()
		return
	}
	if fault.Status != 0 {
		status, text = fail(fault)
	}
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text) // the client may have left
}

// Trusting runs a package's tests with the certificate of httptest's servers among the process's
// system roots.
func Trusting(run func() int) int {
	dir := script.Must(os.MkdirTemp("", "trust-"))
	defer os.RemoveAll(dir)
	s := httptest.NewTLSServer(http.NotFoundHandler())
	defer s.Close()
	file := filepath.Join(dir, "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	script.Check(os.WriteFile(file, text, 0o644))
	script.Check(os.Setenv("SSL_CERT_FILE", file))
	return run()
}
