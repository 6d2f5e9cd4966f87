package config

import (
	"bufio"
	"fmt"
	"io"
)

// writeCompatibility writes docs/compat.md: the keywords of keepalived that have no effect
// here, or that keepalived 2.2.7 does not know.
func writeCompatibility(w io.Writer) error {
	b := bufio.NewWriter(w)
	all, idle, newer := 0, []Keyword(nil), []Keyword(nil)
	for _, k := range Keywords() {
		if k.Ours {
			continue
		}
		all++
		if k.Support != Works {
			idle = append(idle, k)
		} else if k.Since != "" {
			newer = append(newer, k)
		}
	}
	fmt.Fprintf(b, `# Compatibility with keepalived.conf

keepmesh reads and checks all %d keywords of keepalived up to 2.4, and %d of them work. `+"`keepmesh config keywords`"+` lists them all, and `+"`--markdown`"+` adds a description of each. [keywords.md](keywords.md) describes keepmesh's own keywords.

Generated from the keyword tables by `+"`make generate`"+`. Do not edit.

## Keywords without an effect

These keywords are parsed and validated, and `+"`keepmesh check`"+` notes each one ([why](internals/adr/0008-needless-keywords.md)).

| keyword | in | reason or alternative |
|---|---|---|
`, all, all-len(idle))
	for _, k := range idle {
		fmt.Fprintf(b, "| %s | %s | %s |\n", code(k.Name), k.Section, k.Instead)
	}
	fmt.Fprint(b, `
## Keywords newer than keepalived 2.2.7

keepmesh supports these keywords. A peer with an older keepalived ignores them in a shared file.

| keyword | in | since | what it does |
|---|---|---|---|
`)
	does := meaningOf()
	for _, k := range newer {
		fmt.Fprintf(b, "| %s | %s | %s | %s |\n", code(k.Name), k.Section, k.Since, does(&k))
	}
	return b.Flush()
}
