package lanprobe

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
)

// ClaimantPoll is how often PollClaimant must be called.
const ClaimantPoll = budgetWindow / 2

// Claimant is another host that has announced an address of a master.
type Claimant struct {
	Address netip.Addr
	MAC     [6]byte
	// HasReplied is set once it has replied to a probe for the address.
	HasReplied bool

	turn     turn
	probedAt vrrp.Instant // the probe whose result is open; 0: none
	misses   int          // probes in a row without its reply
}

// PollClaimant probes for a claimant, and reports whether that may still have the address. It returns false
// if probes cannot tell.
func (m *Machine) PollClaimant(now vrrp.Instant, in *Instance, c *Claimant) (mayRemain bool) {
	at := slices.IndexFunc(in.Own, func(o OwnAddress) bool { return o.Addr == c.Address })
	if at < 0 || !m.CanCheckDuplicates(in) {
		return false
	}
	dev := in.Own[at].Dev
	c.takeResult(m.lanOf(dev).peek(c.Address))
	if c.misses >= minMisses {
		return false
	}
	p := m.portOf(dev)
	isRetry := c.misses > 0 && p.spent(now) < maxAnswered
	if isRetry || p.takeTurn(now, &c.turn, budgetWindow, 0) {
		c.probedAt = now
		return m.sendProbe(now, dev, fromZero, c.Address)
	}
	return true
}

func (c *Claimant) takeResult(t *target) {
	if c.probedAt == 0 {
		return
	}
	if t.replied >= c.probedAt && slices.Contains(t.macs, c.MAC) {
		c.HasReplied = true
		c.misses = 0
	} else {
		c.misses++
	}
	c.probedAt = 0
}
