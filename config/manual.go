package config

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Manuals are the files for which WriteManual documents keepmesh's keywords.
var Manuals = []string{"mesh.conf", "keepalived.conf"}

// WriteManual writes the Markdown reference of keepmesh's keywords in one of the Manuals.
func WriteManual(w io.Writer, file string) error {
	b := bufio.NewWriter(w)
	rows := MeshKeywords()
	if file == "mesh.conf" {
		fmt.Fprint(b, `# mesh.conf

`+"`"+DefaultMeshFile+"`"+" holds the settings that are local to this node: its name, its address and where to find the other nodes. "+"`keepmesh check "+DefaultMeshFile+"`"+" reports errors in it, and anything on this machine that would keep the node from joining its cluster; "+"`keepmesh reload`"+` applies a change:

- The node reconnects to the cluster after a change of `+"`node_name`, `bind`, `port`, `join`, `bootstrap_expect`, `role`, `encrypt_key_file` or `tls`"+`.
- The HTTP listeners are reopened after a change of `+"`metrics_listen` or an `http_`"+` setting.
- A member refuses a new `+"`cluster_name` or `data_dir`. To move `data_dir`"+`, stop the daemon, move the directory and start it.
- Any other setting applies at once.

Generated from the keyword table by `+"`keepmesh config keywords --manual mesh.conf`"+`. Do not edit.
`)
	} else {
		rows = slices.DeleteFunc(Keywords(), func(k Keyword) bool { return !k.Ours })
		slices.SortStableFunc(rows, func(a, b Keyword) int { return strings.Compare(a.Name, b.Name) })
		fmt.Fprint(b, `# Keywords of keepmesh in keepalived.conf

keepalived does not know these keywords. If a keepalived reads the same file, write them in a comment, which it ignores:

`+"```conf"+`
vrrp_instance VI_web {
    interface eth0
    virtual_router_id 51
    #keepmesh: lost_address yield
    virtual_ipaddress {
        10.0.0.100/24
    }
}
`+"```"+`

Such a comment is preprocessed like any other line: a definition stores it, a loop repeats it, and an `+"`@id`"+` before it limits it to that node. It may use `+"`$NAME`"+` too.

[mesh-conf.md](mesh-conf.md) lists the keywords of mesh.conf. [keepalived-keywords.md](keepalived-keywords.md) covers the support for keepalived's own keywords.

Generated from the keyword table by `+"`keepmesh config keywords --manual keepalived.conf`"+`. Do not edit.
`)
	}
	for n := 0; n < len(rows); {
		k, places := &rows[n], []string(nil)
		for ; n < len(rows) && rows[n].Name == k.Name; n++ {
			places = append(places, "`"+rows[n].Section[strings.LastIndexByte(rows[n].Section, '/')+1:]+"`")
		}
		manualEntry(b, k, strings.Join(places, " or "))
	}
	return b.Flush()
}

func manualEntry(w io.Writer, k *Keyword, place string) {
	fmt.Fprintf(w, "\n## %s\n\n%s\n\n", k.Name, k.Doc.Meaning)
	if k.Section != "root" {
		fmt.Fprintf(w, "- in: %s\n", place)
	}
	fmt.Fprintf(w, "- values: %s\n- default: %s\n", k.Doc.Values, k.Doc.Default)
	switch {
	case k.Section == "root" && k.block():
		fmt.Fprintf(w, "\n```mesh\n%s\n```\n", k.Doc.Example)
	case strings.Contains(k.Doc.Example, "\n"):
		fmt.Fprintf(w, "\n```text\n%s\n```\n", k.Doc.Example)
	default:
		fmt.Fprintf(w, "- example: `%s`\n", k.Doc.Example)
	}
}

// WriteKeywords writes all keywords as Markdown: their arguments, their state and what they do.
func WriteKeywords(w io.Writer) error {
	b := bufio.NewWriter(w)
	fmt.Fprint(b, "# Keywords of keepalived.conf\n")
	does, rows := meaningOf(), Keywords()
	var sections []string
	for _, k := range rows {
		if !slices.Contains(sections, k.Section) {
			sections = append(sections, k.Section)
		}
	}
	for _, section := range sections {
		fmt.Fprintf(b, "\n## %s\n\n| keyword | arguments | state | since | what it does, or what there is instead |\n|---|---|---|---|---|\n", section)
		for _, k := range rows {
			if k.Section == section {
				since := k.Since
				if k.Ours {
					since = "keepmesh"
				}
				fmt.Fprintf(b, "| %s | %s | %s | %s | %s |\n", code(k.Name), code(k.Args), k.Support, since, cmp.Or(k.Instead, does(&k)))
			}
		}
	}
	return b.Flush()
}

// meaningOf returns a function that describes a keyword. For a keepmesh keyword that is the first
// sentence of its Doc.
func meaningOf() func(k *Keyword) string {
	// global_defs repeats instance keywords with a prefix
	name := func(k *Keyword) string { return strings.TrimPrefix(k.Name, "vrrp_") }
	first := map[string]string{}
	for _, k := range theTable().rows {
		first[name(&k)] = cmp.Or(first[name(&k)], k.does)
	}
	return func(k *Keyword) string {
		if k.Doc != nil {
			sentence, _, _ := strings.Cut(k.Doc.Meaning, ". ")
			return strings.TrimSuffix(sentence, ".")
		}
		return cmp.Or(k.does, first[name(k)])
	}
}

// code formats non-empty text as Markdown code.
func code(s string) string {
	if s == "" {
		return ""
	}
	return "`" + strings.ReplaceAll(s, "|", `\|`) + "`"
}
