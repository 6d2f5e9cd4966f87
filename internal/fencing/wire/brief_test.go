package wire

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
)

// renewals is a holder and a voter that exchange lease renewals.
type renewals struct {
	t             *testing.T
	holder, voter *Sealer
	clock, round  uint64
	term          time.Duration
	olderVoter    bool // the voter has an earlier release
}

// ask sends a request and its reply, unless one of them is lost. It returns their sizes.
func (r *renewals) ask(lost, unanswered bool) (request, promise int, err error) {
	r.t.Helper()
	r.clock += 37_500_000
	r.round++
	m := Message{Type: TypeRequest, Sent: r.clock, Request: lease.Request{Boot: 1 << 60, Round: r.round, Duration: r.term, Set: 5}}
	d := seal(r.t, r.holder, &m)
	if request = len(d); lost {
		return request, 0, nil
	}
	var got Message
	if err := r.voter.Open(d, &got); err != nil {
		return request, 0, err
	}
	if diff := cmp.Diff(m.Request, got.Request); diff != "" || got.Sent != r.clock {
		r.t.Fatalf("sent %d: %s", got.Sent, diff)
	}
	m = Message{Type: TypePromise, Sent: r.clock + 7, Promise: lease.Answer{Boot: 1 << 60, Round: r.round, Session: 9, Set: 5, Consent: lease.Agrees}}
	if r.olderVoter {
		m.Promise.Consent = lease.Unsupported
	}
	d = seal(r.t, r.voter, &m)
	if promise = len(d); unanswered {
		return request, promise, nil
	}
	err = r.holder.Open(d, &got)
	if diff := cmp.Diff(m.Promise, got.Promise); err == nil && diff != "" {
		r.t.Fatal(diff)
	}
	return request, promise, err
}

// Renewals are brief as long as nothing is lost and nothing changes.
func TestRenewalsAreBrief(t *testing.T) {
	const request, promise = 98, 105
	holder, voter := pair(t)
	r := &renewals{t: t, holder: holder, voter: voter, term: 300 * time.Millisecond}
	expect := func(when string, lost, unanswered bool, wantRequest, wantPromise int) {
		t.Helper()
		q, p, err := r.ask(lost, unanswered)
		if q != wantRequest || p != wantPromise || err != nil {
			t.Errorf("%s: %d and %d bytes, %v; want %d and %d", when, q, p, err, wantRequest, wantPromise)
		}
	}
	expect("first", false, false, request, promise)
	whole := 0
	for range 50_000 { // half an hour
		q, p, err := r.ask(false, false)
		if err != nil {
			t.Fatal(err)
		}
		if q != briefSize || p != briefSize {
			whole++ // a higher byte has changed
		}
	}
	if whole > 3 {
		t.Errorf("%d were full-size", whole)
	}
	r.term = time.Second
	expect("changed", false, false, request, promise)
	expect("repeated", false, false, briefSize, briefSize)
	expect("the request is lost", true, false, briefSize, 0)
	expect("after that", false, false, request, promise)
	expect("the answer is lost", false, true, briefSize, briefSize)
	expect("after that", false, true, request, promise)
	expect("after that, too", false, false, request, promise)
	expect("repeated", false, false, briefSize, briefSize)

	_, r.voter = pair(t)
	if q, _, err := r.ask(false, false); q != briefSize || !errors.Is(err, ErrBrief) {
		t.Errorf("a restarted voter: %d bytes, %v", q, err)
	}
	r.voter.boot++
	expect("after that", false, false, request, promise)
	expect("repeated", false, false, briefSize, briefSize)

	r.holder, _ = pair(t)
	r.holder.boot++
	expect("a restarted holder", false, false, request, promise)
	expect("repeated", false, false, briefSize, briefSize)

	r.holder, r.voter = pair(t)
	r.olderVoter = true
	for range 3 {
		expect("a voter of an earlier release", false, false, request, promise)
	}
}

// A brief datagram is authenticated like a full one, and is accepted only once.
func TestBriefDatagramsAreSealed(t *testing.T) {
	holder, voter := pair(t)
	r := &renewals{t: t, holder: holder, voter: voter, term: time.Second}
	if _, _, err := r.ask(false, false); err != nil {
		t.Fatal(err)
	}
	d := seal(t, holder, &Message{Type: TypeRequest, Sent: r.clock + 1, Request: lease.Request{Boot: 1 << 60, Round: r.round + 1, Duration: r.term, Set: 5}})
	if len(d) != briefSize {
		t.Fatalf("%d bytes", len(d))
	}
	var m Message
	for at := range d {
		for bit := range 8 {
			d[at] ^= 1 << bit
			if err := voter.Open(d, &m); err == nil {
				t.Errorf("bit %d of byte %d may be flipped", bit, at)
			}
			d[at] ^= 1 << bit
		}
	}
	if err := voter.Open(d, &m); err != nil {
		t.Error(err)
	}
	if err := voter.Open(d, &m); !errors.Is(err, ErrReplay) {
		t.Errorf("the second copy: %v", err)
	}
}
