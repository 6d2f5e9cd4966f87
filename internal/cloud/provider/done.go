package provider

import (
	"net/netip"
	"sync"
	"time"
)

// doneTime is how long reads may show the old state after a move has finished.
const doneTime = 20 * time.Second

// Done remembers the moves to other nodes that a provider has confirmed, because its reads may lag
// behind.
type Done struct {
	mu sync.Mutex
	at map[netip.Addr]arrival
}

type arrival struct {
	to   Target
	when time.Time
}

// Moving forgets addresses that are about to move again.
func (d *Done) Moving(addresses []netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, a := range addresses {
		delete(d.at, a)
	}
}

// Record notes that an address has just arrived at a target.
func (d *Done) Record(a netip.Addr, at Target) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.at == nil {
		d.at = map[netip.Addr]arrival{}
	}
	d.at[a] = arrival{at, time.Now()}
}

// Over corrects the result of a read with the confirmed moves, until a read agrees or doneTime
// passes.
func (d *Done) Over(places []Place) []Place {
	d.mu.Lock()
	defer d.mu.Unlock()
	for n := range places {
		p := &places[n]
		switch x, said := d.at[p.Address]; {
		case !said:
		case p.Known && p.At == x.to || time.Since(x.when) > doneTime:
			delete(d.at, p.Address)
		default:
			p.At, p.Known = x.to, true
		}
	}
	return places
}
