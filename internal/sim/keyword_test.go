package sim

import (
	"cmp"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

// keywordBase has a place for the statements of each section.
const keywordBase = `global_defs {
    #<global_defs>
    dynamic_interfaces
}
#<root>
vrrp_script S {
    script /bin/true
}
vrrp_track_process P {
    process foo
}
track_file F {
    file /tmp/f
}
bfd_instance B {
    neighbor_ip 10.0.0.9
}
vrrp_sync_group G {
    group {
        VI_2
        VI_3
    }
    #<vrrp_sync_group>
}
vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
@lb1 priority 150
@lb2 priority 100
@lb3 priority 50
    virtual_ipaddress {
        10.0.0.100/24
    }
    #<vrrp_instance>
}
vrrp_instance VI_2 {
    interface eth0
    virtual_router_id 52
@lb1 priority 50
@lb2 priority 150
@lb3 priority 100
    virtual_ipaddress {
        10.0.0.102/24
    }
}
vrrp_instance VI_3 {
    interface eth5
    virtual_router_id 53
@lb1 priority 50
@lb2 priority 150
@lb3 priority 100
    virtual_ipaddress {
        10.5.0.103/24
    }
}
`

// peers are the nodes as unicast peers of each other.
const peers = "unicast_peer { ; @lb1 10.0.0.2 ; @lb1 10.0.0.3 ; @lb2 10.0.0.1 ; @lb2 10.0.0.3 ; @lb3 10.0.0.1 ; @lb3 10.0.0.2 ; }"

// own replaces the samples that name hosts outside the simulation.
var own = map[string]string{
	"unicast_peer":   peers,
	"unicast_src_ip": "@lb1 unicast_src_ip 10.0.0.1 ; @lb2 unicast_src_ip 10.0.0.2 ; @lb3 unicast_src_ip 10.0.0.3",
	"mcast_src_ip":   "@lb1 mcast_src_ip 10.0.0.1 ; @lb2 mcast_src_ip 10.0.0.2 ; @lb3 mcast_src_ip 10.0.0.3",
}

// statement is a statement that changes the daemon's behaviour, with any statement that it needs
// elsewhere.
type statement struct{ section, keyword, place, text, otherPlace, otherText string }

// statements reads the samples of the sections that configure VRRP. The function samples in
// internal/process/guardian/launch describes the format.
func statements(t *testing.T) (out []statement) {
	t.Helper()
	text, err := os.ReadFile("../process/guardian/launch/testdata/keywords.txt")
	if err != nil {
		t.Fatal(err)
	}
	section := ""
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "[") {
			section = strings.Trim(line, "[]")
			continue
		}
		if line == "" || section != "global_defs" && section != "vrrp_sync_group" && !strings.HasPrefix(section, "vrrp_instance") {
			continue
		}
		line, other, _ := strings.Cut(line, " with ")
		s := statement{section: section, text: line}
		s.otherPlace, s.otherText, _ = strings.Cut(strings.ReplaceAll(other, "unicast_peer { ; 10.0.0.7 ; }", peers), ": ")
		s.keyword, _, _ = strings.Cut(line, " ")
		if elsewhere, is := strings.CutPrefix(line, s.keyword+" = "); is {
			s.place, s.text, _ = strings.Cut(elsewhere, ": ")
		}
		s.place, s.text = cmp.Or(s.place, section), cmp.Or(own[s.keyword], s.text)
		out = append(out, s)
	}
	return out
}

// with writes a statement at its place.
func with(text, place, statement string) (string, bool) {
	before, after, found := strings.Cut(text, "#<"+place+">")
	return before + strings.ReplaceAll(statement, " ; ", "\n") + "\n#<" + place + ">" + after, found
}

// doubted lists the keywords whose push is rolled back, and why that is correct.
var doubted = map[string]string{
	"global_defs vrrp_owner_ignore_adverts": "with it all nodes own the address",
	"vrrp_instance owner_ignore_adverts":    "with it all nodes own the address",
	"vrrp_instance unicast_fault_no_peer":   "the adverts go to nobody",
}

// Each VRRP keyword that changes the vrrp process's settings is pushed once. The version becomes
// active, and each address has one holder.
func TestEachKeywordCanBePushed(t *testing.T) {
	pushed := 0
	for _, s := range statements(t) {
		base := keywordBase
		if strings.HasPrefix(s.section, "vrrp_instance/") {
			base, _ = with(base, "vrrp_instance", map[string]string{
				"vrrp_instance/authentication": "authentication { ; #<vrrp_instance/authentication> ; }",
				"vrrp_instance/auth_hmac":      "auth_hmac { ; key 1 hex:c0ffeec0ffeec0ffeec0ffeec0ffee00c0ffeec0ffeec0ffeec0ffeec0ffee00 ; active_key 1 ; #<vrrp_instance/auth_hmac> ; }",
			}[s.section])
		}
		if s.otherPlace != "" {
			base, _ = with(base, s.otherPlace, s.otherText)
		}
		text, found := with(base, s.place, s.text)
		if !found {
			continue // the sample is not about VRRP
		}
		w := newPushed(t, 3, "availability", base, "", Options{Seed: 1})
		if reflect.DeepEqual(w.settings("lb1", base), w.settings("lb1", text)) {
			w.Close()
			continue
		}
		pushed++
		w.live(20 * time.Second)
		why := w.push(w.members[0], text, versions.Options{Watch: 5 * time.Second})
		w.live(50 * time.Second)
		last := w.head.History[len(w.head.History)-1]
		if why == "" && last.Outcome != versions.Kept {
			why = string(last.Outcome) + ": " + last.Why
		}
		if late := w.Shifts(w.now - 10*time.Second); why == "" && len(late) > 0 {
			why = "the version is active, but " + late[0].String()
		}
		if _, is := doubted[s.section+" "+s.keyword]; is != (why != "") {
			t.Errorf("%s %s: %q: %s", s.section, s.keyword, s.text, cmp.Or(why, "the version is now kept"))
		}
		w.Close()
	}
	if pushed < 50 || !slices.ContainsFunc(config.Keywords(), func(k config.Keyword) bool { return k.Name == "use_vmac" }) {
		t.Errorf("only %d pushes", pushed)
	}
}
