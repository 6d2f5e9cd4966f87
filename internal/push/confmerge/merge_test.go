package confmerge

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func file(node, text string) File {
	return File{Node: node, Bundle: &config.Bundle{Name: node + ".conf", Files: []config.BundleFile{{Path: node + ".conf", Text: text}}}}
}

func conf(state string, priority int, source string, vips ...string) string {
	return fmt.Sprintf(`! the web
vrrp_instance VI_web {
    state %s
    interface eth0
    virtual_router_id 51
    priority %d
    unicast_src_ip %s
    unicast_peer {
        10.0.0.%d
    }
    virtual_ipaddress {
        %s
    }
}
`, state, priority, source, priority, strings.Join(vips, "\n        "))
}

func TestMergePreservesEachNodesConfiguration(t *testing.T) {
	files := []File{
		file("lb1", conf("MASTER", 150, "10.0.0.11", "10.0.0.100/24")),
		file("lb2", conf("BACKUP", 100, "10.0.0.12", "10.0.0.100/24", "10.0.0.101/24")),
		file("lb3", "vrrp_script x {\n    script /bin/true\n}\n"+strings.ReplaceAll(conf("BACKUP", 50, "10.0.0.13", "10.0.0.100/24"), "    ", "\t")),
	}
	b, err := Merge(files)
	if err != nil {
		t.Fatal(err)
	}
	text := b.Files[0].Text
	for _, want := range []string{"@lb1 priority 150\n", "@lb2 priority 100\n", "@lb1 state MASTER\n", "@lb2 10.0.0.101/24\n", "    virtual_router_id 51\n", "! the web\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing", want)
		}
	}
	if t.Failed() {
		t.Log(text)
	}
	// Merging the result again changes nothing.
	again, err := Merge([]File{{Node: "lb1", Bundle: b}, {Node: "lb2", Bundle: b}, {Node: "lb3", Bundle: b}})
	if err != nil || again.Files[0].Text != text {
		t.Errorf("second merge: %v\n%s", err, again.Files[0].Text)
	}
}

func TestMergeWithIncludes(t *testing.T) {
	with := func(node, site string) File {
		return File{Node: node, Bundle: &config.Bundle{Name: "k.conf", Files: []config.BundleFile{
			{Path: "k.conf", Text: "include conf.d/*.conf\n"}, {Path: "conf.d/" + site + ".conf", Text: strings.ReplaceAll(conf("BACKUP", 100, "10.0.0.1", "10.0.0.100/24"), "VI_web", "VI_"+site)},
		}}}
	}
	// Each node keeps its own instance, although the pattern matches both files on both nodes.
	if _, err := Merge([]File{with("lb1", "a"), with("lb2", "b")}); err != nil {
		t.Error(err)
	}
}

func TestAdaptKeepsPerNodeSettings(t *testing.T) {
	mine := file("lb1", conf("MASTER", 150, "10.0.0.11", "10.0.0.100/24", "10.0.0.102/24"))
	files := []File{mine, file("lb2", conf("BACKUP", 100, "10.0.0.12", "10.0.0.100/24")), file("lb3", "")}
	b, err := Adapt(mine.Bundle, "lb1", files)
	if err != nil {
		t.Fatal(err)
	}
	for node, want := range map[string]string{"lb1": "MASTER 150 10.0.0.11 10.0.0.150 2", "lb2": "BACKUP 100 10.0.0.12 10.0.0.100 2", "lb3": "MASTER 150 10.0.0.11 10.0.0.150 2"} {
		c, problems := config.Load(b, config.Options{NodeID: node})
		if c == nil || len(c.Instances) != 1 {
			t.Fatal(problems, b.Files[0].Text)
		}
		i := c.Instances[0]
		if got := fmt.Sprint(i.State, i.Priority, i.UnicastSrcIP, i.UnicastPeers[0].Addr, len(i.VIPs)); got != want {
			t.Errorf("%s has %s, not %s:\n%s", node, got, want, b.Files[0].Text)
		}
	}
	marked := file("lb1", "@lb1 vrrp_instance x {\n@lb1 }\n")
	if same, err := Adapt(marked.Bundle, "lb1", files); same != marked.Bundle || err != nil {
		t.Errorf("a text with @id lines was changed")
	}
}

// A keyword that one of the two files omits keeps its default on that node.
func TestAdaptSetsNothingThatANodeOmits(t *testing.T) {
	text := func(more string) string {
		return "vrrp_instance VI_1 {\n    interface eth0\n    virtual_router_id 51\n" + more + "    virtual_ipaddress {\n        10.0.0.100/24\n    }\n}\n"
	}
	full, bare := text("    state MASTER\n    priority 150\n    unicast_src_ip 10.0.0.11\n"), text("")
	for name, texts := range map[string][2]string{"the other one": {full, bare}, "the pushed one": {bare, full}} {
		mine := file("lb1", texts[0])
		b, err := Adapt(mine.Bundle, "lb1", []File{mine, file("lb2", texts[1])})
		if err != nil {
			t.Fatal(err)
		}
		for n, node := range []string{"lb1", "lb2"} {
			c, problems := config.Load(b, config.Options{NodeID: node})
			own, _ := config.Load(file(node, texts[n]).Bundle, config.Options{NodeID: node})
			if c == nil {
				t.Fatal(problems, b.Files[0].Text)
			}
			if changes := config.Diff(own, c); len(changes) > 0 {
				t.Errorf("omitted in %s: %s has a different %s:\n%s", name, node, changes[0].Keyword, b.Files[0].Text)
			}
		}
	}
}

const web = `global_defs {
    router_id lb1
}

# the shop
vrrp_instance VI_web {
    state MASTER
    interface eth0
    virtual_router_id 51
    priority 150
    virtual_ipaddress {
        10.0.0.100/24
    }
}
`

// The result reads like a hand-written file: shared lines appear once, without @id prefixes,
// regardless of each node's layout.
func TestMergeOutputIsReadable(t *testing.T) {
	const want = `global_defs {
@lb1 router_id lb1
@lb2 router_id lb2
@lb3 router_id lb3
}

# the shop
vrrp_instance VI_web {
@lb1 state MASTER
@^lb1 state BACKUP
    interface eth0
    virtual_router_id 51
    # for hosts that have no @ line below
    priority 49
@lb1 priority 150
@lb2 priority 100
@lb3 priority 50
    virtual_ipaddress {
        10.0.0.100/24
    }
}
`
	files := []File{
		file("lb1", web),
		// In another order, with tabs and in fewer lines.
		file("lb2", "vrrp_instance VI_web {\n\tinterface   eth0\n\tpriority 100\n\tstate BACKUP\n\tvirtual_router_id 51 # as lb1\n\tvirtual_ipaddress { 10.0.0.100/24 }\n}\nglobal_defs { router_id lb2 }\n"),
		file("lb3", strings.NewReplacer("lb1", "lb3", "MASTER", "BACKUP", "150", "50").Replace(web)),
	}
	b, err := Merge(files)
	if err != nil {
		t.Fatal(err)
	}
	if got := b.Files[0].Text; got != want {
		t.Errorf("got:\n%s", got)
	}
}

// A node that lacks the instance gets it as a guest, with a priority below the nodes that have it.
func TestANodeWithoutTheInstanceIsAGuest(t *testing.T) {
	other := "vrrp_instance VI_db {\n    interface eth1\n    virtual_router_id 52\n    virtual_ipaddress {\n        10.1.0.1/24\n    }\n}\n"
	for name, c := range map[string]struct {
		files []File
		lacks string
		want  string
	}{
		"no file at all": {[]File{file("lb1", web), file("lb2", ""), file("lb3", "! nothing yet\n")}, "[{lb2 true [VI_web]} {lb3 true [VI_web]}]", "150 100 50"},
		"another one":    {[]File{file("lb1", web), file("lb2", web+other), file("lb3", other)}, "[{lb1 false [VI_db]} {lb3 false [VI_web]}]", "150 150 100"},
	} {
		lacks := Lacking(c.files)
		if got := fmt.Sprint(lacks); got != c.lacks {
			t.Errorf("%s: %s", name, got)
		}
		var guests []string
		for _, x := range lacks {
			guests = append(guests, x.Node)
		}
		b, err := Merge(c.files, guests...)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		var got []string
		for _, f := range c.files {
			conf, problems := config.Load(b, config.Options{NodeID: f.Node})
			for _, i := range conf.Instances {
				if i.Name == "VI_web" {
					got = append(got, fmt.Sprint(i.Priority))
				}
				if len(i.VIPs) != 1 {
					t.Errorf("%s: %s has no address: %v", name, i.Name, problems)
				}
			}
		}
		if strings.Join(got, " ") != c.want || strings.Count(b.Files[0].Text, "10.0.0.100/24") != 1 {
			t.Errorf("%s: the priorities are %v:\n%s", name, got, b.Files[0].Text)
		}
	}
}

// Nodes with an empty file get an existing instance as guests.
func TestAdaptMakesGuestsOfEmptyNodes(t *testing.T) {
	b, err := Adapt(file("lb1", web).Bundle, "lb1", []File{file("lb1", web), file("lb2", "")})
	if err != nil {
		t.Fatal(err)
	}
	if text := b.Files[0].Text; !strings.Contains(text, "@lb1 priority 150\n@lb2 priority 100\n") || !strings.Contains(text, "@lb1 state MASTER\n    interface eth0\n") {
		t.Error(text)
	}
	fresh := file("lb1", web)
	if b, err := Adapt(fresh.Bundle, "lb1", []File{file("lb1", ""), file("lb2", "")}); err != nil || b.Files[0].Text != web {
		t.Errorf("a configuration that is new to all nodes was changed: %v\n%s", err, b.Files[0].Text)
	}
}

// An @id prefix may be followed by a tab, and a statement may lack its arguments.
func TestMergeAcceptsTabsAndIncompleteStatements(t *testing.T) {
	marked := file("lb1", strings.Replace(conf("BACKUP", 150, "10.0.0.11", "10.0.0.100/24"), "    priority", "@lb1\tpriority", 1))
	b, err := Merge([]File{marked, file("lb2", conf("BACKUP", 100, "10.0.0.12", "10.0.0.100/24"))})
	if err != nil {
		t.Fatal(err)
	}
	if c, _ := config.Load(b, config.Options{NodeID: "lb1"}); c == nil || c.Instances[0].Priority != 150 {
		t.Errorf("lb1 loses its priority:\n%s", b.Files[0].Text)
	}
	broken := file("lb1", "vrrp_instance {\n    priority 1\n}\nvrrp_instance VI_a {\n    interface eth0\n    virtual_router_id 51\n    priority\n    virtual_ipaddress {\n        10.0.0.100\n    }\n}\n")
	guest := file("lb2", "")
	if lacking := Lacking([]File{broken, guest}); len(lacking) != 1 || !slices.Equal(lacking[0].Instances, []string{"VI_a"}) {
		t.Errorf("lb2 lacks %v", lacking)
	}
	if _, err := Merge([]File{broken, guest}, "lb2"); err != nil {
		t.Error(err)
	}
}

// Pushing one node's own file gives its priority to all nodes.
func TestLevelledPrioritiesAreDetected(t *testing.T) {
	const head = " {\n    interface eth0\n    virtual_router_id "
	apart := "vrrp_instance A" + head + "1\n@lb1 priority 150\n@lb2 priority 90\n}\nvrrp_instance B" + head + "2\n    priority 80\n}\n"
	alike := "vrrp_instance A" + head + "1\n    priority 150\n}\nvrrp_instance B" + head + "2\n    priority 70\n}\n"
	for _, x := range []struct{ old, next, want string }{{apart, alike, "[A]"}, {apart, apart, "[]"}, {alike, alike, "[]"}, {alike, apart, "[]"}} {
		if got := Levelled(file("all", x.old).Bundle, file("all", x.next).Bundle, []string{"lb1", "lb2"}); fmt.Sprint(got) != x.want {
			t.Errorf("%v, want %s, from\n%sto\n%s", got, x.want, x.old, x.next)
		}
	}
}

func TestMergeKeepsTheLinesThatAnIDSelects(t *testing.T) {
	const shared = "vrrp_instance VI {\ninterface eth0\nvirtual_router_id 1\n@main priority 150\n@backup priority 90\nvirtual_ipaddress {\n10.0.0.1\n}\n}\n"
	var files []File
	for n, id := range []string{"main", "backup", "backup"} {
		files = append(files, file(fmt.Sprint("lb", n), fmt.Sprintf("# host %d\n%s", n, shared)))
		files[n].ID = id
	}
	merged, err := Merge(files)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"@main priority 150", "@backup priority 90"} {
		if strings.Count(merged.Files[0].Text, line) != 1 {
			t.Errorf("want %q once:\n%s", line, merged.Files[0].Text)
		}
	}
}
