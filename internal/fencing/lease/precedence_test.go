package lease

import (
	"testing"
	"time"
)

func TestBestWaitingNodeGoesFirst(t *testing.T) {
	const address = 5
	end := begin.Add(Promise(term))
	lower := Claim{Address: address, Epoch: 2, Rank: 100}
	for _, c := range []struct {
		name    string
		holder  *Request // what the holder sends after the better claim was refused
		after   time.Duration
		claim   Claim
		refused bool
	}{
		{name: "a lower rank waits", claim: lower, refused: true},
		{name: "the head start ends", claim: lower, after: headStart},
		{name: "an equal rank with a higher ID does not wait", claim: Claim{Address: address, Epoch: 2, Rank: 200}},
		{name: "a node with a majority does not wait", claim: Claim{Address: address, Epoch: 2, Rank: 100, Held: true}},
		{name: "a renewal ends the wait", holder: asks(2), claim: lower, after: 2 * time.Millisecond},
		{name: "a release ends the wait", holder: &Request{Boot: 1, Round: 2, Duration: term / 2, Set: 1, Releases: []Address{address}}, claim: lower},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := voting()
			v.Answer(begin, one, asks(1, Claim{Address: address, Epoch: 1}))
			v.Answer(begin, two, asks(1, Claim{Address: address, Epoch: 2, Rank: 200}))
			v.Answer(begin, three, asks(1, lower))
			if c.holder != nil {
				v.Answer(begin.Add(time.Millisecond), one, c.holder)
			}
			a, _ := v.Answer(end.Add(c.after), three, asks(2, c.claim))
			if refused := len(a.Refused) > 0; refused != c.refused {
				t.Fatalf("refusals %+v, want one: %v", a.Refused, c.refused)
			}
			if !c.refused {
				return
			}
			if want := (Refusal{Address: address, Epoch: 1, Owner: two, Left: headStart}); a.Refused[0] != want {
				t.Errorf("refusal %+v, want %+v", a.Refused[0], want)
			}
			if a, _ := v.Answer(end, two, asks(2, Claim{Address: address, Epoch: 2, Rank: 200})); len(a.Refused) > 0 {
				t.Errorf("the waiting node is refused: %+v", a.Refused)
			}
		})
	}
}

// The better node has got its majority from the other voters, and has died since.
func TestHolderLeavesTheQueue(t *testing.T) {
	const address = 5
	v := voting()
	v.Answer(begin, one, asks(1, Claim{Address: address, Epoch: 1}))
	v.Answer(begin, two, asks(1, Claim{Address: address, Epoch: 2, Rank: 200}))
	v.Answer(begin, two, asks(2, Claim{Address: address, Epoch: 2, Rank: 200, Held: true}))
	a, _ := v.Answer(begin.Add(Promise(term)), three, asks(1, Claim{Address: address, Epoch: 3, Rank: 100}))
	if len(a.Refused) > 0 {
		t.Errorf("its heir is refused: %+v", a.Refused)
	}
}

func TestRequestForAHandoverIsRepeated(t *testing.T) {
	h, v := NewHolder(1), voting()
	v.Answer(begin, two, asks(1, Claim{Address: 5, Epoch: 1}))
	h.SetVoters(1, []NodeID{three})
	h.Claim(begin, 0, []Address{5}, 2, 200, true)
	requests := 0
	for now := begin; now < begin.Add(250*time.Millisecond); now = now.Add(time.Millisecond) {
		for _, action := range h.Flush(now) {
			switch action := action.(type) {
			case *RequestHandover:
				requests++
			case *Ask:
				answer, _ := v.Answer(now, one, &action.Request)
				h.Answered(now, three, &answer)
			}
		}
	}
	if requests != 3 {
		t.Errorf("%d requests in 250 ms, want 3", requests)
	}
}

func TestBetterClaimOvertakesInTheQueue(t *testing.T) {
	v, lower := voting(), Claim{Address: 5, Epoch: 2, Rank: 100}
	v.Answer(begin, one, asks(1, Claim{Address: 5, Epoch: 1}))
	v.Answer(begin, three, asks(1, lower))
	v.Answer(begin, two, asks(1, Claim{Address: 5, Epoch: 2, Rank: 200}))
	if a, _ := v.Answer(begin.Add(Promise(term)), three, asks(2, lower)); len(a.Refused) != 1 || a.Refused[0].Owner != two {
		t.Errorf("got the refusals %+v, want one in favour of the better claim", a.Refused)
	}
}
