package connlist

import (
	"maps"
	"slices"
	"time"
)

// maxCopied bounds the memory for one sender. It exceeds MaxConns because additions may arrive
// before the removals that made room for them.
const maxCopied = 2 * MaxConns

// previousBoot is appended to a sender's name for the copies from before its restart.
const previousBoot = " (previous boot)"

// sender is a node whose lists this node has copies of.
type sender struct {
	boot     uint64
	seq      uint64 // of the last applied Update; 0 if the copies are incomplete
	newest   uint64 // the highest Seq applied in this boot
	heardAt  time.Duration
	lists    map[Address]map[Conn]struct{} // none is empty
	size     int                           // connections in all lists
	released map[Address]bool              // the lists of addresses that it has lost
	consumed bool                          // a list has been moved to the notices
}

// Receive applies another node's Update.
func (l *Ledger) Receive(now time.Duration, from string, u *Update) (reply Reply) {
	s := l.senders[from]
	sameBoot := s != nil && s.boot == u.Boot
	switch {
	case sameBoot && u.Seq <= s.newest: // repeated or late
		return Reply{Resync: u.Seq != s.seq, Ignored: l.ignored(u)}
	case u.Prev == 0:
		if s != nil && !sameBoot && s.size > 0 {
			// The sender may have lost addresses in its crash that nobody has taken yet.
			s.seq = 0
			l.senders[from+previousBoot] = s
		}
		s = &sender{boot: u.Boot, lists: map[Address]map[Conn]struct{}{}, released: map[Address]bool{}}
		l.senders[from] = s
	case !sameBoot || u.Prev != s.seq:
		return Reply{Resync: true}
	}
	s.seq, s.newest, s.heardAt = u.Seq, u.Seq, now
	for _, list := range u.Lists {
		a := list.Address
		if !l.configured[a] {
			continue
		}
		if !s.apply(&list) {
			s.seq = 0
			return Reply{Resync: true}
		}
		if !list.Released {
			l.dropSuperseded(now, a)
		} else if l.holds(a) {
			l.consume(now, s, a)
		}
	}
	return Reply{Ignored: l.ignored(u)}
}

func (l *Ledger) ignored(u *Update) (out []Address) {
	for _, list := range u.Lists {
		if !l.configured[list.Address] {
			out = append(out, list.Address)
		}
	}
	return out
}

// apply changes a copy. It returns false if the sender exceeds maxCopied.
func (s *sender) apply(list *List) bool {
	a := list.Address
	if list.Replace {
		s.drop(a)
	}
	if s.size+len(list.Add) > maxCopied {
		return false
	}
	conns := s.lists[a]
	if conns == nil {
		conns = map[Conn]struct{}{}
	}
	s.drop(a)
	for _, c := range list.Remove {
		delete(conns, c)
	}
	for _, c := range list.Add {
		if c.validFor(a) {
			conns[c] = struct{}{}
		}
	}
	if len(conns) > 0 {
		s.lists[a], s.released[a] = conns, list.Released
		s.size += len(conns)
	}
	return true
}

func (s *sender) drop(a Address) {
	s.size -= len(s.lists[a])
	delete(s.lists, a)
	delete(s.released, a)
}

// isCurrent reports whether the copy for an address is that of a recent holder. A released list may
// be older than the last holder's.
func (s *sender) isCurrent(now time.Duration, a Address) bool {
	return s.lists[a] != nil && !s.released[a] && s.seq != 0 && now-s.heardAt < silence
}

// dropSuperseded discards the copies of silent senders for an address that has a live holder.
func (l *Ledger) dropSuperseded(now time.Duration, a Address) {
	for _, s := range l.senders {
		if s.lists[a] != nil && now-s.heardAt >= silence {
			s.drop(a)
			s.seq = 0
		}
	}
}

// consume moves a copy to the notices.
func (l *Ledger) consume(now time.Duration, s *sender, a Address) {
	if conns := s.lists[a]; conns != nil {
		l.enqueue(now, a, maps.Keys(conns))
		s.drop(a)
		s.consumed = true
	}
}

// Known returns the connections of the addresses from this node's own lists and its copies, for a
// new holder that has no copy.
func (l *Ledger) Known(addresses []Address) (out []List) {
	room := MaxConns
	for _, a := range addresses {
		var conns []Conn
		if o := l.own[a]; o != nil {
			conns = slices.AppendSeq(conns, maps.Keys(o.conns))
		}
		for _, s := range l.senders {
			conns = slices.AppendSeq(conns, maps.Keys(s.lists[a]))
		}
		if conns = conns[:min(len(conns), room)]; len(conns) > 0 {
			out = append(out, List{Address: a, Add: conns})
			room -= len(conns)
		}
	}
	return out
}

// Fetched records one node's reply to a Fetch.
func (l *Ledger) Fetched(now time.Duration, lists []List) {
	for _, list := range lists {
		if l.holds(list.Address) {
			l.enqueue(now, list.Address, slices.Values(list.Add))
		}
	}
}
