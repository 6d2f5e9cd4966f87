package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// A renamed node uses its previous name as long as the configuration mentions only that name.
func TestReadingID(t *testing.T) {
	for _, c := range []struct{ text, name, former, want string }{
		{"@web3 priority 1\n", "web3.example.com", "", "web3"},
		{"@^WEB3 priority 1\n", "web3.example.com", "", "WEB3"},
		{"@web3 priority 1\n", "Web3", "", "web3"},
		{"@web3 priority 1\n@web3.example.com priority 2\n", "web3.example.com", "web3", "web3.example.com"},
		{"@web4 priority 1\n", "web4.example.com", "", "web4.example.com"}, // web4.example.org is a member too
		{"@web3.example.com priority 1\n", "web3", "", "web3"},
		{"@web3 priority 1\n", "", "Web3", "Web3"}, // keepalived -i
		{"@old priority 1\n", "new", "old", "old"},
		{"@^old priority 1\n", "new", "old", "old"},
		{"@old priority 1\n@new priority 2\n", "new", "old", "new"},
		{"@other priority 1\n", "new", "old", "new"},
		{"@old priority 1\n", "new", "", "new"},
		{"@old priority 1\n", "old", "old", "old"},
	} {
		src := Bundle{Name: "c", Files: []BundleFile{{Path: "c", Text: "vrrp_instance V {\n" + c.text + "}\n"}}}
		if got := ReadingID(src, c.name, c.former, "lb1", "web4.example.org"); got != c.want {
			t.Errorf("%q, %s, formerly %s: got %s, want %s", c.text, c.name, c.former, got, c.want)
		}
	}
}

// An id that could mean two members applies to neither, and the problem names both.
func TestSharedID(t *testing.T) {
	src := Bundle{Name: "c", Files: []BundleFile{{Path: "c", Text: "vrrp_instance V {\n  interface eth0\n  virtual_router_id 5\n@web3 priority 7\n}\n"}}}
	c, problems := Load(src, Options{NodeID: "web3.a.example", Others: []string{"lb1", "web3.b.example"}})
	if got := c.Instances[0].Priority; got == 7 {
		t.Error("the line was applied")
	}
	if at := slices.IndexFunc(problems, func(p Problem) bool { return strings.Contains(p.Message, "web3.a.example or web3.b.example") }); at < 0 || problems[at].Pos.Line != 4 {
		t.Errorf("problems: %v", problems)
	}
	if _, problems = Load(src, Options{NodeID: "web3.a.example", Others: []string{"web3", "web3.b.example"}}); len(problems) > 0 && strings.Contains(problems[0].Message, "could mean") {
		t.Errorf("it is the name of a member: %v", problems)
	}
}

// If all @id lines are for other nodes, a note says so. Otherwise they would be skipped silently.
func TestLinesOnlyForOtherNodes(t *testing.T) {
	for text, want := range map[string]string{
		"@lb1 vrrp_instance A {\n@lb1 }\n@lb2 global_defs {\n@lb2 }\n": "[lb1 lb2]",
		"@^lb1 global_defs {\n@^lb1 }\n":                               "[]",
		"@vm global_defs {\n@vm }\n@lb1 global_defs {\n@lb1 }\n":       "[]",
		"global_defs {\n}\n": "[]",
	} {
		c, problems := Load(Bundle{Name: "c", Files: []BundleFile{{Path: "c", Text: text}}}, Options{NodeID: "vm"})
		if got := fmt.Sprint(c.ForOthers); got != want {
			t.Errorf("%q: %s", text, got)
		}
		said := slices.ContainsFunc(problems, func(p Problem) bool {
			return p.Severity == Note && strings.Contains(p.Message, "no @id line matches this node")
		})
		if said != (want != "[]") || Worst(problems) != Note {
			t.Errorf("%q: %v", text, problems)
		}
	}
}
