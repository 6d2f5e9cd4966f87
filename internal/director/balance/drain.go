package balance

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// realMatches reports whether ADDRESS or ADDRESS:PORT matches a real server.
func realMatches(text string, real netip.AddrPort) bool {
	if a, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		return a.Unmap() == real.Addr().Unmap()
	}
	ap, err := netip.ParseAddrPort(text)
	return err == nil && ap.Addr().Unmap() == real.Addr().Unmap() && ap.Port() == real.Port()
}

func virtualMatches(text string, v *translate.Virtual) bool {
	if text == "" || text == v.Name {
		return true
	}
	m := v.Model
	switch {
	case m.Group != "":
		return text == m.Group || text == "group "+m.Group
	case m.FwMark != 0:
		return text == "fwmark "+strconv.FormatUint(uint64(m.FwMark), 10)
	}
	return realMatches(text, netip.AddrPortFrom(m.Addr, uint16(m.Port)))
}

// parseReal validates and normalises an operator's name for a real server. It also accepts
// keepalived's form, [10.0.0.2]:tcp:80.
func parseReal(text string) (string, error) {
	if open, rest, ok := strings.Cut(text, "]:"); ok && strings.HasPrefix(open, "[") {
		if _, port, ok := strings.Cut(rest, ":"); ok {
			text = open + "]:" + port
			if a, err := netip.ParseAddr(strings.TrimPrefix(open, "[")); err == nil && a.Is4() {
				text = a.String() + ":" + port
			}
		}
	}
	if a, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		return a.String(), nil
	}
	ap, err := netip.ParseAddrPort(text)
	if err != nil {
		return "", fmt.Errorf("%q is not a real server; write ADDRESS or ADDRESS:PORT, such as 10.0.0.2:80 or [2001:db8::2]:80", text)
	}
	return ap.String(), nil
}

// Drained is one real server in one virtual server, with the planner's IDs and keepalived's names.
type Drained struct {
	VS, Virtual string
	Real        netip.AddrPort
	Name        string
}

// Drain sets a real server's weight to 0 for the limit, or until Undrain if that is 0. It returns
// the servers that match, and an error if none does. Propose checks whether that is safe.
func (b *Balancer) Drain(real, virtual string, limit time.Duration) (out []Drained, err error) {
	if real, err = parseReal(real); err != nil {
		return nil, err
	}
	if !b.do(func() {
		d := newDrain(real, virtual, limit, b.opt.Clock())
		if out = b.matching(&d); len(out) == 0 {
			err = noSuchServer(real, virtual)
			return
		}
		if err = b.changeDrains(change{Real: real, Virtual: virtual, Drain: &d}); err != nil {
			out = nil
		}
	}) {
		err = errEnded
	}
	return out, err
}

func noSuchServer(real, virtual string) error {
	return fmt.Errorf("no real server %s is configured here%s; keepmesh lvs lists them", real, inVirtual(virtual))
}

// changeDrains saves a change and then applies it, so that a restart cannot forget it.
func (b *Balancer) changeDrains(c change) error {
	previous := b.drains
	b.drains.list = b.afterChange(b.drains.list, &c)
	c.KeepsAServer = c.Drain != nil && len(b.emptied(previous.list, b.drains.list)) == 0
	b.drains.changes = append(slices.Clone(b.drains.changes), c)
	if err := b.saver.save(b); err != nil {
		b.drains = previous
		return err
	}
	b.applyDrains()
	return nil
}

func (b *Balancer) afterChange(list []drain, c *change) []drain {
	left := slices.DeleteFunc(slices.Clone(list), func(x drain) bool {
		if c.Drain != nil {
			return x.Real == c.Real && x.Virtual == c.Virtual
		}
		return realCovers(c.Real, x.Real) && b.virtualCovers(c.Virtual, x.Virtual)
	})
	if c.Drain != nil {
		left = append(left, *c.Drain)
	}
	return left
}

// Has reports whether a real server is configured at an address.
func (b *Balancer) Has(address string) bool {
	found := false
	b.do(func() { found = len(b.matching(&drain{Real: address})) > 0 })
	return found
}

// ErrNotDrained means that the real server to undrain was not drained.
var ErrNotDrained = errors.New("not drained")

type notDrained struct{ text string }

func (e notDrained) Error() string { return e.text }
func (e notDrained) Unwrap() error { return ErrNotDrained }

var errEnded = errors.New("load balancing has stopped")

func inVirtual(virtual string) string {
	if virtual == "" {
		return ""
	}
	return " in virtual server " + virtual
}

// Undrain ends the drains of the matching real servers, and returns those that have their weight
// again. An address alone matches all ports, and an empty virtual all virtual servers. A drain with
// a wider scope stays.
func (b *Balancer) Undrain(real, virtual string) (out []Drained, err error) {
	if real, err = parseReal(real); err != nil {
		return nil, err
	}
	if !b.do(func() {
		before, c := b.wanted(), change{Real: real, Virtual: virtual}
		if len(b.afterChange(b.drains.list, &c)) == len(b.drains.list) {
			err = notDrained{real + inVirtual(virtual) + " was not drained" + b.drains.others()}
			// A wider drain may cover it, and on other nodes more servers at that address.
			if at := slices.IndexFunc(b.drains.list, func(x drain) bool { return realCovers(x.Real, real) && b.virtualCovers(x.Virtual, virtual) }); at >= 0 {
				x := &b.drains.list[at]
				err = notDrained{fmt.Sprintf("%s was drained as %s; use `%s`", real+inVirtual(virtual), x.Real+inVirtual(x.Virtual), x.undrain())}
			}
			return
		}
		if err = b.changeDrains(c); err != nil {
			return
		}
		after := b.wanted()
		for _, x := range b.matching(&drain{Real: real, Virtual: virtual}) {
			if key := (lvs.Drain{VS: x.VS, Real: x.Real, On: true}); before[key] != nil && after[key] == nil {
				out = append(out, x)
			}
		}
	}) {
		err = errEnded
	}
	return out, err
}

// undrain returns the command that ends a drain.
func (d *drain) undrain() string {
	if d.Virtual == "" {
		return "keepmesh lvs undrain " + d.Real
	}
	return fmt.Sprintf("keepmesh lvs undrain %s --vs '%s'", d.Real, d.Virtual)
}

// realCovers reports whether text matches every real server that drained matches.
func realCovers(text, drained string) bool {
	if text == drained {
		return true
	}
	ap, err := netip.ParseAddrPort(drained)
	return err == nil && text == ap.Addr().String()
}

// virtualCovers is realCovers for virtual servers, which have several names.
func (b *Balancer) virtualCovers(text, drained string) bool {
	if text == "" || text == drained {
		return true
	}
	if drained == "" || b.plan == nil {
		return false
	}
	found := false
	for n := range b.plan.made.Virtual {
		if v := &b.plan.made.Virtual[n]; virtualMatches(drained, v) {
			if !virtualMatches(text, v) {
				return false
			}
			found = true
		}
	}
	return found
}

// others lists the drained servers, for an error message.
func (d *drains) others() string {
	if len(d.list) == 0 {
		return "; no server is drained"
	}
	var list []string
	for i := range d.list {
		list = append(list, d.list[i].Real+inVirtual(d.list[i].Virtual))
	}
	return "; drained servers are " + strings.Join(list, ", ")
}

// matching returns the real servers of the active plan that a drain applies to.
func (b *Balancer) matching(d *drain) (out []Drained) {
	if b.plan == nil {
		return nil
	}
	made := b.plan.made
	for n := range made.Virtual {
		v := &made.Virtual[n]
		if !virtualMatches(d.Virtual, v) {
			continue
		}
		vs := &made.Config.VirtualServers[n]
		for i := range vs.Reals {
			r := &vs.Reals[i]
			if realMatches(d.Real, r.ID()) {
				out = append(out, Drained{VS: vs.ID, Virtual: v.Name, Real: r.ID(), Name: v.RealName(r)})
			}
		}
	}
	return out
}

// wanted returns the drained pairs of virtual and real server in the active plan.
func (b *Balancer) wanted() map[lvs.Drain]*drain {
	out := map[lvs.Drain]*drain{}
	for i := range b.drains.list {
		d := &b.drains.list[i]
		for _, x := range b.matching(d) {
			out[lvs.Drain{VS: x.VS, Real: x.Real, On: true}] = d
		}
	}
	return out
}

// drainNew passes drains to the planner before it commits a plan, so that a new drained server
// never has its weight. b.plan is already the new plan.
func (b *Balancer) drainNew() {
	if len(b.drains.list) == 0 {
		return
	}
	for x := range b.wanted() {
		if b.drains.planned[x] == nil {
			b.act(b.planner.Step(time.Now(), x))
		}
	}
}

// undrainMemory is how long the end of a drain is reported. A running push polls far more often.
const undrainMemory = time.Hour

// applyDrains updates the planner's drains to the wanted ones.
func (b *Balancer) applyDrains() {
	want := b.wanted()
	if !b.ending {
		b.updateSysctls(want) // before any weight drops
	}
	now := time.Now()
	for x, d := range want {
		if b.drains.planned[x] == nil {
			b.drainChanged(x, "drains"+untilText(d, b.opt.Clock()))
			b.act(b.planner.Step(now, x))
		}
	}
	if b.drains.undrained == nil {
		b.drains.undrained = map[lvs.Drain]time.Time{}
	}
	maps.DeleteFunc(b.drains.undrained, func(_ lvs.Drain, at time.Time) bool { return now.Sub(at) > undrainMemory })
	for x := range b.drains.planned {
		if want[x] == nil {
			b.drains.undrained[x] = now
			b.drainChanged(x, "is no longer drained")
			x.On = false
			b.act(b.planner.Step(now, x))
		}
	}
	b.drains.planned = want
}

func untilText(d *drain, now clock.Time) string {
	if d.Ends == nil {
		return ""
	}
	return " until " + d.Ends.At(now).Format(time.RFC3339)
}

// drainChanged logs the start or end of a drain, unless a reload has removed the server.
func (b *Balancer) drainChanged(x lvs.Drain, what string) {
	f, ok := b.find(x.VS, x.Real)
	if !ok || f.plan != b.plan {
		return
	}
	rs := f.realName()
	b.log.Info("real server "+what, "vs", f.v.Name, "rs", rs)
	b.opt.Event(reasoncode.DrainChanged, rs, what+" in "+f.v.Name)
}
