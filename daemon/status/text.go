package status

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// String returns the text, followed by the suggested command if there is one.
func (a *Alarm) String() string {
	if a.Try == "" {
		return a.Text
	}
	return a.Text + ".  Try: " + a.command()
}

// command returns the suggested command, with a shell comment that says where to run it.
func (a *Alarm) command() string {
	if a.TryOn == "" {
		return a.Try
	}
	return a.Try + "   # on " + a.TryOn
}

const recent = 15 * time.Minute // how long a takeover is listed below the table

// Write prints the status for people, the summary first. It fits 80 columns unless a name is
// longer. The first line is never wrapped, because scripts read it.
func (s *Status) Write(w io.Writer) {
	fmt.Fprintln(w, s.headline())
	s.writeBody(w, full)
}

// WriteForTerminal is like Write, but wraps the first line at the given number of columns. If the text
// would not fit a screen of 24 lines, it folds the rows and alarms that repeat.
func (s *Status) WriteForTerminal(w io.Writer, columns int) {
	headline := wrappedAt(columns, s.headline(), "", "  ") + "\n"
	var body strings.Builder
	s.writeBody(&body, full)
	if strings.Count(headline+body.String(), "\n") >= screenLines {
		body.Reset()
		s.writeBody(&body, brief)
	}
	fmt.Fprint(w, headline, body.String())
}

func (s *Status) writeBody(w io.Writer, form textForm) {
	fmt.Fprintln(w)
	switch {
	case len(s.Instances) == 0 && len(s.Members) > 0 && s.Config.Version == 0:
		fmt.Fprintln(w, "No vrrp_instance is configured yet. Add some with `keepmesh config push FILE`.")
	case len(s.Instances) == 0:
		fmt.Fprintln(w, "no vrrp_instance is configured")
	default:
		t := table{head: []string{"VIP", "INSTANCE", "HOLDER", "VERIFIED", "SINCE", "BACKUPS (effective priority)"}}
		var isFolded bool
		t.rows, isFolded = s.instanceRows(form)
		if len(t.rows) > 0 {
			t.write(w)
		}
		if isFolded {
			fmt.Fprintln(w, foldedRowsHint)
		}
		if len(t.rows) > 0 && len(s.Pools) > 0 {
			fmt.Fprintln(w)
		}
		s.writePools(w)
	}
	s.writeTakeovers(w, form)
	s.writeFailoverTimes(w)
	s.writeFencing(w)
	s.writeUnrouted(w)
	s.writeKeptConnections(w)
	for n := range s.Maintenance {
		section(w, s.Maintenance[n].text(s.AsOf))
	}
	s.writeGroups(w, form)
	s.writeProbePorts(w)
	s.writeLoadBalancing(w)
	for _, a := range s.alarmsIn(form) {
		text := a.Text
		if !a.At.IsZero() {
			text += " (" + strings.ReplaceAll(phrase.Age(s.AsOf.Sub(a.At))+" ago", " ", phrase.NoBreak) + ")"
		}
		section(w, alarmPrefix+text)
		if a.Try != "" {
			fmt.Fprintf(w, "  Try: %s\n", a.command())
		}
	}
}

func (s *Status) writeTakeovers(w io.Writer, form textForm) {
	// A sync group, or everything that a failed node held, gets one line.
	type move struct {
		owner, cause string
		at           time.Time
		instances    []string
	}
	var moves []*move
	for n := range s.Instances {
		i := &s.Instances[n]
		if i.OwnerSince.IsZero() || i.OwnerReason == "" || len(i.Owners) > 1 || s.AsOf.Sub(i.OwnerSince) > recent {
			continue
		}
		if i.isSummarised() { // its pool has a line, and `keepmesh events` has the moves
			continue
		}
		group := s.groupOf(i.Name)
		at := slices.IndexFunc(moves, func(m *move) bool {
			sameCause := m.cause == i.cause(s) || group != nil && slices.Contains(group.Members, m.instances[0])
			return m.owner == i.Owner && m.at.Sub(i.OwnerSince).Abs() < time.Second && sameCause
		})
		if at < 0 {
			at, moves = len(moves), append(moves, &move{owner: i.Owner, cause: i.cause(s), at: i.OwnerSince})
		}
		moves[at].instances = append(moves[at].instances, i.Name)
	}
	lines := make([]string, len(moves))
	for n, m := range moves {
		lines[n] = fmt.Sprintf("%s went to %s %s ago: %s", phrase.Abridged(m.instances), m.owner, phrase.Age(s.AsOf.Sub(m.at)), m.cause)
	}
	section(w, form.limit(lines, "takeovers")...)
}

// groupOf returns the sync group of an instance, or nil.
func (s *Status) groupOf(instance string) *Group {
	if at := slices.IndexFunc(s.Groups, func(g Group) bool { return slices.Contains(g.Members, instance) }); at >= 0 {
		return &s.Groups[at]
	}
	return nil
}

// cause returns the holder's reason for its takeover, and what is known of its predecessor.
func (i *Instance) cause(s *Status) string {
	text := i.OwnerReason
	explains := func(state ipc.RouterState, reason string, since time.Time) bool {
		repeated := reason != "" && strings.Contains(text, reason)
		return state == ipc.Fault && i.mayHaveCausedMove(since) && !repeated
	}
	for _, p := range i.Peers {
		switch {
		case explains(p.RouterState(), p.Reason, p.Since):
			text += "; " + p.Node + " is in FAULT: " + p.Reason
		case p.IsUnknown() && !p.Late && i.mayHaveBeenReplaced(s, &p):
			text += "; " + p.Node + " is unreachable"
		}
	}
	if explains(i.RouterState(), i.Reason, i.Since) {
		text += "; this node is in FAULT: " + i.Reason
	}
	return text
}

// mayHaveCausedMove reports whether a change of state came shortly before the last takeover, or at
// an unknown time.
func (i *Instance) mayHaveCausedMove(at time.Time) bool {
	longestFailover := time.Duration(i.DownMS)*time.Millisecond + lease.Promise(lease.MaxDuration)
	lead := i.OwnerSince.Sub(at)
	return at.IsZero() || i.OwnerSince.IsZero() || lead > -time.Second && lead < longestFailover
}

// mayHaveBeenReplaced reports whether a node fell silent around the last takeover, or at an unknown
// time. Gossip dates that only roughly, because a third node may relay the last report as late as its
// next full exchange. Such a late date counts if the node's adverts ended just before the takeover.
func (i *Instance) mayHaveBeenReplaced(s *Status, p *Peer) bool {
	const gossipDelay, gossipAge = 2 * time.Second, time.Minute
	maxDelay := gossipDelay
	wasHolder := p.HeardMS != nil && i.mayHaveCausedMove(s.AsOf.Add(-time.Duration(*p.HeardMS)*time.Millisecond))
	if wasHolder {
		maxDelay = gossipAge
	}
	lastSeen := s.lastSeen(p.Node)
	lead := i.OwnerSince.Sub(lastSeen)
	return i.mayHaveCausedMove(lastSeen) || (lead > -maxDelay && lead < gossipAge)
}

func (s *Status) lastSeen(node string) time.Time {
	if at := slices.IndexFunc(s.Members, func(m Member) bool { return m.Name == node }); at >= 0 {
		return s.Members[at].LastSeen
	}
	return time.Time{}
}

// writeLoadBalancing prints a summary of the queried node's virtual servers, and the first of
// those that are down.
func (s *Status) writeLoadBalancing(w io.Writer) {
	if len(s.VirtualServers) == 0 {
		return
	}
	isDown := func(v *VirtualServer) bool { return v.State != HealthUp && !v.Suspended }
	down, reals, alive := 0, 0, 0
	for _, v := range s.VirtualServers {
		down += phrase.Bit(isDown(&v))
		reals += len(v.RealServers)
		for _, r := range v.RealServers {
			alive += phrase.Bit(r.Alive)
		}
	}
	fmt.Fprintf(w, "\n%s on %s, %d down; %d of %s alive (keepmesh lvs)\n", phrase.Plural(len(s.VirtualServers), "virtual server"), s.Node, down, alive, phrase.Plural(reals, "real server"))
	listed := phrase.Either(down > maxSimilarAlarms+1, maxSimilarAlarms, down)
	left := listed
	for _, v := range s.VirtualServers {
		if isDown(&v) && left > 0 {
			left--
			fmt.Fprintf(w, "  %s has been %s for %s\n", v.Name, v.State, phrase.Age(s.AsOf.Sub(v.Since)))
		}
	}
	if down > listed {
		fmt.Fprintf(w, "  and %d more\n", down-listed)
	}
	if k := s.VirtualServers[0].Kernel; k != KernelOK {
		fmt.Fprintf(w, "  ! %s\n", k)
	}
}

func (i *Instance) row(s *Status, reasons *reasonFilter) []string {
	since := phrase.Either(i.OwnerSince.IsZero(), "-", phrase.Age(s.AsOf.Sub(i.OwnerSince)))
	return []string{i.addressCell(), i.Name, i.holderCell(), i.Verified.cell(), since, i.backupsCell(s, reasons)}
}

// addressCell has a line for each family, with its first address and the number of the others.
func (i *Instance) addressCell() string {
	addresses := i.Addresses()
	if len(addresses) == 0 {
		return "-"
	}
	isOfOtherFamily := func(a string) bool { return strings.Contains(a, ":") != strings.Contains(addresses[0], ":") }
	line := func(first string, count int) string {
		return first + phrase.Either(count > 1, fmt.Sprintf(" +%d", count-1), "")
	}
	others := 0
	for _, a := range addresses {
		others += phrase.Bit(isOfOtherFamily(a))
	}
	cell := line(addresses[0], len(addresses)-others)
	if others > 0 {
		cell += "\n" + line(addresses[slices.IndexFunc(addresses, isOfOtherFamily)], others)
	}
	return cell
}

func (i *Instance) holderCell() string {
	switch {
	case i.Held == ByTwo:
		return strings.Join(i.Owners, "+") + "!"
	case i.Owner != "":
		return i.Owner
	case i.Master != "":
		return i.Master
	case i.Held == ByUnknown:
		return "unknown"
	}
	return "nobody"
}

// backupsCell lists the nodes that do not hold, in the order of succession.
func (i *Instance) backupsCell(s *Status, reasons *reasonFilter) string {
	var parts []string
	places := i.Places(s)
	folded := reasons.repeatedFaults(places)
	for _, p := range places {
		switch {
		case p.IsMaster(), slices.Contains(folded, p.Node):
			continue
		case p.IsUnknown() && p.Node == s.Node:
			parts = append(parts, p.Node+" (unknown)")
		case p.IsUnknown() && p.Late:
			parts = append(parts, p.Node+" (late)")
		case p.IsUnknown():
			parts = append(parts, p.Node+" (unknown for "+phrase.Age(s.AsOf.Sub(p.AsOf))+")")
		case p.IsBackup() && p.Unfit != "":
			parts = append(parts, p.Node+" (unfit)")
		default:
			parts = append(parts, p.backupText(!reasons.isNew(i.Name, &p)))
		}
	}
	if len(folded) > 0 {
		parts = append(parts, phrase.Listed(folded)+" (FAULT)")
	}
	for n := range parts {
		if len(parts[n]) < width/2 {
			parts[n] = strings.ReplaceAll(parts[n], " ", phrase.NoBreak)
		}
	}
	return strings.Join(parts, ", ")
}

// cell returns the text for the VERIFIED column.
func (v *Verified) cell() string {
	switch {
	case v == nil:
		return "-"
	case v.By != "":
		return "by " + v.By
	case v.Doubt != "":
		return "doubted!"
	case !v.At.IsZero():
		return "not now"
	}
	return "not yet"
}

// backupText formats a node that does not hold: "lb3 (97: chk_nginx)".
func (p *Peer) backupText(omitReason bool) string {
	var notes []string
	if !p.IsBackup() {
		notes = append(notes, p.State)
		if p.Reason != "" && !omitReason {
			notes = append(notes, p.Reason)
		}
	}
	if p.Verdict != "" {
		notes = append(notes, veto.InWords(p.Verdict))
	}
	for _, t := range p.Terms {
		if p.IsBackup() && (t.Amount < 0 || t.Failure() != "") {
			notes = append(notes, t.Label())
		}
	}
	if len(notes) == 0 {
		return fmt.Sprintf("%s (%d)", p.Node, p.EffectivePriority)
	}
	return fmt.Sprintf("%s (%d: %s)", p.Node, p.EffectivePriority, strings.Join(notes, ", "))
}

// writeGroups prints the shared sync groups and the nodes that differ.
func (s *Status) writeGroups(w io.Writer, form textForm) {
	var lines []string
	for _, g := range s.Groups {
		if len(g.Instances) == 0 || s.summarisesGroup(&g) {
			continue
		}
		lines = append(lines, fmt.Sprintf("Sync group %s (%s) is held by %s and fully configured on %s",
			g.Name, strings.Join(g.Instances, ", "), cmp.Or(g.Holder, "no single node"), strings.Join(g.Nodes, ", ")))
	}
	section(w, form.limit(lines, "sync groups")...)
}

// String returns a line such as "lb2 has been in maintenance for 12 min, for 48 min more: new
// kernel".
func (m *Maintenance) String() string { return m.text(time.Now()) }

func (m *Maintenance) text(now time.Time) string {
	text := m.Node + " has been in maintenance for " + phrase.Age(now.Sub(m.Since))
	if m.Until.IsZero() {
		text += ", with no time limit"
	} else {
		text += ", for " + phrase.Age(m.Until.Sub(now)) + " more"
	}
	if m.Reason != "" {
		text += ": " + m.Reason
	}
	return text
}

// writeProbePorts prints on which nodes each probe_listen port is open.
func (s *Status) writeProbePorts(w io.Writer) {
	var lines []string
	for _, p := range s.Probes {
		where := phrase.Either(len(p.Open) == 0, "closed on all nodes, so the load balancer sends clients to none of them", "open on "+strings.Join(p.Open, " and "))
		lines = append(lines, "probe_listen "+p.Listen+" is "+where)
	}
	section(w, lines...)
}
