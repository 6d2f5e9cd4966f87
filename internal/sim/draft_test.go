package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// sheet is a model of a configuration that operators edit.
type sheet struct {
	rnd       *rand.Rand
	nodes     int
	instances []*entry
	grouped   bool
}

// entry is an instance of a sheet.
type entry struct {
	vrid, version int
	interval      time.Duration
	pass          int
	reversed      bool // the last node is preferred
	vmac          bool
	vips          []listed
}

// listed is an address as written in the configuration.
type listed struct {
	last int    // the last byte
	bare bool   // without a prefix length
	on   string // the only node that has it; empty: all nodes
	mute bool   // adverts do not list it
}

// newSheet returns a random configuration with two or three instances.
func newSheet(rnd *rand.Rand, nodes int) *sheet {
	s := &sheet{rnd: rnd, nodes: nodes}
	for k := range 2 + rnd.IntN(2) {
		s.instances = append(s.instances, &entry{
			vrid: 51 + k, version: 2 + rnd.IntN(2), interval: time.Second, reversed: rnd.IntN(2) == 0, vips: []listed{{last: 100 + 2*k}, {last: 101 + 2*k}},
		})
	}
	return s
}

func (s *sheet) any() *entry { return s.instances[s.rnd.IntN(len(s.instances))] }

// changes are the edits that affect which node holds which address.
var changes = []struct {
	name string
	do   func(*sheet) bool // false: not applicable to this configuration
}{
	{"another virtual_router_id", func(s *sheet) bool {
		s.any().vrid = s.free()
		return true
	}},
	{"an address more", func(s *sheet) bool {
		e, last := s.any(), 110+s.rnd.IntN(80)
		if s.where(last) != nil {
			return false
		}
		e.vips = append(e.vips, listed{last: last})
		return true
	}},
	{"an address less", func(s *sheet) bool {
		e := s.any()
		if len(e.vips) < 2 {
			return false
		}
		e.vips = e.vips[1:]
		return true
	}},
	{"an address that moves", func(s *sheet) bool {
		from, to := s.any(), s.any()
		if from == to || len(from.vips) < 2 {
			return false
		}
		v := from.vips[0]
		v.bare = s.rnd.IntN(2) == 0
		from.vips, to.vips = from.vips[1:], append(to.vips, v)
		return true
	}},
	{"an address that goes to one node", func(s *sheet) bool {
		from, to := s.any(), s.any()
		if from == to || len(from.vips) < 2 {
			return false
		}
		v := from.vips[0]
		v.on = fmt.Sprintf("lb%d", 1+s.rnd.IntN(s.nodes))
		from.vips, to.vips = from.vips[1:], append(to.vips, v)
		return true
	}},
	{"version", func(s *sheet) bool {
		e := s.any()
		e.version = 5 - e.version
		return true
	}},
	{"advert_int", func(s *sheet) bool {
		e := s.any()
		e.interval = time.Duration(1+s.rnd.IntN(2)) * time.Second
		return true
	}},
	{"authentication", func(s *sheet) bool {
		s.any().pass = s.rnd.IntN(3)
		return true
	}},
	{"who is preferred", func(s *sheet) bool {
		e := s.any()
		e.reversed = !e.reversed
		return true
	}},
	{"use_vmac", func(s *sheet) bool {
		e := s.any()
		e.vmac = !e.vmac
		return true
	}},
	{"virtual_ipaddress_excluded", func(s *sheet) bool {
		e := s.any()
		if len(e.vips) < 2 {
			return false
		}
		e.vips[1].mute = !e.vips[1].mute
		return true
	}},
	{"vrrp_sync_group", func(s *sheet) bool {
		s.grouped = !s.grouped
		return true
	}},
}

// change applies a random change and returns its name.
func (s *sheet) change() string {
	for {
		if c := &changes[s.rnd.IntN(len(changes))]; c.do(s) {
			return c.name
		}
	}
}

func (s *sheet) free() int {
	for {
		vrid := 1 + s.rnd.IntN(255)
		if !slices.ContainsFunc(s.instances, func(e *entry) bool { return e.vrid == vrid }) {
			return vrid
		}
	}
}

func (s *sheet) where(last int) *entry {
	for _, e := range s.instances {
		if slices.ContainsFunc(e.vips, func(v listed) bool { return v.last == last }) {
			return e
		}
	}
	return nil
}

// clone returns a deep copy.
func (s *sheet) clone() *sheet {
	out := *s
	out.instances = nil
	for _, e := range s.instances {
		x := *e
		x.vips = slices.Clone(e.vips)
		out.instances = append(out.instances, &x)
	}
	return &out
}

func (s *sheet) text() string {
	var b strings.Builder
	for k, e := range s.instances {
		b.WriteString(e.text(k+1, s.nodes))
	}
	if s.grouped {
		b.WriteString("vrrp_sync_group G {\n    group {\n")
		for k := range s.instances {
			fmt.Fprintf(&b, "        VI_%d\n", k+1)
		}
		b.WriteString("    }\n}\n")
	}
	return b.String()
}

func (e *entry) text(number, nodes int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "vrrp_instance VI_%d {\n    interface eth0\n    virtual_router_id %d\n    version %d\n    advert_int %g\n", number, e.vrid, e.version, e.interval.Seconds())
	for n := range nodes {
		priority := 200 - 30*n
		if e.reversed {
			priority = 80 + 30*n
		}
		fmt.Fprintf(&b, "@lb%d priority %d\n", n+1, priority)
	}
	if e.pass > 0 {
		fmt.Fprintf(&b, "    authentication {\n        auth_type PASS\n        auth_pass secret%d\n    }\n", e.pass)
	}
	if e.vmac {
		b.WriteString("    use_vmac\n")
	}
	for _, block := range []string{"virtual_ipaddress", "virtual_ipaddress_excluded"} {
		fmt.Fprintf(&b, "    %s {\n", block)
		for k, v := range e.vips {
			id, length := "        ", "/24"
			if (v.mute && k > 0) != (block != "virtual_ipaddress") { // at least one address has to be advertised
				continue
			}
			if v.on != "" {
				id = "@" + v.on + " "
			}
			if v.bare {
				length = ""
			}
			fmt.Fprintf(&b, "%s10.0.0.%d%s\n", id, v.last, length)
		}
		b.WriteString("    }\n")
	}
	b.WriteString("}\n")
	return b.String()
}
