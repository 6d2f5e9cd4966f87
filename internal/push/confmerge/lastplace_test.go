package confmerge

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func instanceWith(lines string) string {
	return "vrrp_instance VI {\n interface eth0\n virtual_router_id 5\n" + lines + "\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n"
}

func filesOf(texts ...string) (files []File) {
	for n, text := range texts {
		files = append(files, file(fmt.Sprint("lb", n+1), text))
	}
	return files
}

// mergeKeepingModels merges files, and checks that no host's model or errors have changed.
func mergeKeepingModels(t *testing.T, files []File) *config.Bundle {
	t.Helper()
	b, err := Merge(files)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if !load(f.Bundle, f.Node).equals(load(b, f.Node)) {
			t.Fatalf("%s has changed from\n%s\nto\n%s", f.Node, f.Bundle.Files[0].Text, b.Files[0].Text)
		}
	}
	return b
}

func TestUnnamedHostGetsTheLastPlace(t *testing.T) {
	in := instanceWith
	twice := func(text string) []string { return []string{text, text} }
	for name, c := range map[string]struct {
		texts []string
		want  int
	}{
		"low":                {[]string{in("priority 50"), in("priority 40")}, 39},
		"high":               {[]string{in("priority 150"), in("priority 140")}, 139},
		"at least 1":         {[]string{in("priority 2"), in("priority 1")}, 1},
		"one states none":    {[]string{in("priority 150"), in("")}, 99},
		"none states one":    {[]string{in("state MASTER"), in("state BACKUP")}, 99},
		"two of three alike": {[]string{in("priority 90"), in("priority 90"), in("priority 50")}, 49},
		"equal":              {[]string{in("priority 80\nnotify_master /a"), in("priority 80\nnotify_master /b")}, 79},
		"one lacks it":       {[]string{in("priority 50"), in("priority 40"), "global_defs {\n router_id c\n}\n"}, 39},
		"another name":       {[]string{in("priority 90"), in("priority 80"), strings.Replace(in("priority 20"), "VI", "X", 1)}, 19},
		"a shared file":      {twice(in("@lb1 priority 50\n@^lb1 priority 40")), 39},
		"a future host":      {twice(in("priority 40\n@lb1 priority 50\n@lb9 priority 30")), 29},
		"a definition":       {twice("@lb1 $P=50\n@lb2 $P=40\n" + in("priority ${P}")), 39},
		"a brace below":      {twice(strings.Replace(in("@lb1 state MASTER"), "VI {", "VI\n{", 1)), 99},
		"CRLF":               {twice(strings.ReplaceAll(in("@lb1 priority 50\n@^lb1 priority 40"), "\n", "\r\n")), 39},
		"a lower default":    {twice(in("priority 10\n@lb1 priority 50\n@lb2 priority 40")), 10},
		"no host is named":   {twice(in("priority 80")), 80},
	} {
		t.Run(name, func(t *testing.T) {
			b := mergeKeepingModels(t, filesOf(c.texts...))
			if got := load(b, "new").instances["VI"].Priority; got != c.want {
				t.Errorf("got priority %d, want %d:\n%s", got, c.want, b.Files[0].Text)
			}
		})
	}
}

// Until the operator adds its line, a further host has no such instance. It must not get priority 100 then.
func TestLastPlaceAwaitsALineThatTheInstanceNeeds(t *testing.T) {
	const routed = "unicast_src_ip 10.0.1.%d\n unicast_peer {\n 10.0.1.1\n 10.0.1.2\n }"
	for _, c := range []struct{ replaced, own, added string }{
		{"interface eth0", "interface eth%d", "interface eth9"},
		{"virtual_router_id 5", "virtual_router_id %d", "virtual_router_id 1"},
		{"interface eth0", routed, "unicast_src_ip 10.0.1.3"},
	} {
		for _, priorities := range [][]string{{"priority 50", "priority 40"}, {"priority 40", "priority 40"}} {
			var texts []string
			for n, priority := range priorities {
				texts = append(texts, strings.Replace(instanceWith(priority), c.replaced, fmt.Sprintf(c.own, n+1), 1))
			}
			b := mergeKeepingModels(t, filesOf(texts...))
			b.Files[0].Text = strings.Replace(b.Files[0].Text, "VI {\n", "VI {\n@new "+c.added+"\n", 1)
			if got := load(b, "new").instances["VI"].Priority; got != 39 {
				t.Errorf("got priority %d, want 39:\n%s", got, b.Files[0].Text)
			}
		}
	}
}

func TestLastPlaceWithIncludes(t *testing.T) {
	for name, parts := range map[string]func(priority string) (main, included string){
		"the instance": func(p string) (string, string) { return "include d/part.conf\n", instanceWith(p) },
		"the priority": func(p string) (string, string) { return instanceWith("include d/part.conf"), p + "\n" },
	} {
		var files []File
		for n, priority := range []string{"priority 50", "priority 40"} {
			main, included := parts(priority)
			files = append(files, File{Node: fmt.Sprint("lb", n+1), Bundle: &config.Bundle{
				Name: "k.conf", Dir: "/etc/keepalived", Files: []config.BundleFile{{Path: "k.conf", Text: main}, {Path: "d/part.conf", Text: included}},
			}})
		}
		if b := mergeKeepingModels(t, files); load(b, "new").instances["VI"].Priority != 39 {
			t.Errorf("%s is included: %v", name, b.Files)
		}
	}
}

// A node's own file may be an earlier merge, in which two priority lines apply to it.
func TestAdaptKeepsThePriorityThatCounts(t *testing.T) {
	merged := mergeKeepingModels(t, filesOf(instanceWith("priority 50"), instanceWith("priority 40"))).Files[0].Text
	b, err := Adapt(file("lb1", instanceWith("priority 60")).Bundle, "lb1", filesOf(merged, merged))
	if err != nil {
		t.Fatal(err)
	}
	if got := load(b, "lb2").instances["VI"].Priority; got != 40 {
		t.Errorf("lb2 has priority %d, want 40:\n%s", got, b.Files[0].Text)
	}
}

// drawFile returns a host's file. Its values come from short lists, so that hosts often agree.
func drawFile(random *rand.Rand, host int) string {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	text := pick("", fmt.Sprintf("global_defs {\n router_id lb%d\n}\n", host))
	for vrid := 1; vrid <= 3; vrid++ {
		if vrid > 1 && random.IntN(4) == 0 {
			continue
		}
		lines := []string{
			"interface eth0", fmt.Sprint("virtual_router_id ", vrid), fmt.Sprintf("virtual_ipaddress {\n10.0.0.%d\n}", vrid),
			pick("", "state BACKUP", "state MASTER"), pick("", "# a remark"), pick("", "notify_master /a", "notify_master /b"),
			pick("", "priority 1", "priority 2", "priority 40", "priority 100", "priority 100 # usual", "priority 150", "priority 255",
				"@lb1 priority 60\n@^lb1 priority 50"),
		}
		random.Shuffle(len(lines), func(a, b int) { lines[a], lines[b] = lines[b], lines[a] })
		text += fmt.Sprintf("vrrp_instance VI_%d%s{\n%s\n}\n", vrid, pick(" ", "\n"), strings.Join(lines, "\n"))
	}
	return text
}

func TestDrawnFilesKeepTheirModelsAndOutrankAnUnnamedHost(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		var texts []string
		for host := range 2 + random.IntN(3) {
			texts = append(texts, drawFile(random, host+1))
		}
		files := filesOf(texts...)
		b := mergeKeepingModels(t, files)
		for name, unnamed := range load(b, "new").instances {
			var named []int
			for _, f := range files {
				if i := load(f.Bundle, f.Node).instances[name]; i != nil {
					named = append(named, i.Priority)
				}
			}
			if want := max(slices.Min(named)-1, 1); unnamed.Priority != want {
				t.Fatalf("seed %d: an unnamed host has priority %d in %s, want %d:\n%s", seed, unnamed.Priority, name, want, b.Files[0].Text)
			}
		}
	}
}
