package e2e

import (
	"net"
	"strings"
	"testing"
)

// The page shows a healthy pool as one line. It lists a unit on request, or if the unit has a problem.
func TestPageSummarisesAPool(t *testing.T) {
	t.Parallel()
	needChromium(t)
	conf := poolConf(t, "spread", "preempt_delay 2")
	f := &poolFleet{newFleet(t, fleetOptions{
		conf: func(int, string) string { return conf },
		mesh: func(_ int, text string) string {
			return strings.Replace(text, "mesh {", "mesh {\n    http_listen 127.0.0.1:9100", 1)
		},
	}), map[*member]net.Listener{}}
	for _, m := range f.nodes {
		f.serve(m)
		f.start(m)
	}
	f.even()
	const isFolded, listsAll = "$('instances').hidden", "!$('instances').hidden && $('held').rows.length == 6"
	b := f.browse(f.node(3).Host, "http://127.0.0.1:9100/")
	b.shows("#pools", "Pool spread: n1 2, n2 2, n3 2")
	b.satisfies(isFolded)
	b.picture("pool", 1200, 900, "light")
	b.click("#pools .more")
	b.satisfies(listsAll)
	b.click("#pools .more")
	b.satisfies(isFolded)
	b.search("10.7.0.104")
	b.shows("#held", "web_104")
	b.search("")

	if code, text := f.cli(f.node(1), "maintenance", "on", "--reason", "<b>new kernel</b>"); code != 0 {
		t.Fatalf("maintenance exits with %d: %s", code, text)
	}
	b.shows("#members", "<b>new kernel</b>")
	b.shows("#pools", "n1 0 (maintenance), n2 3, n3 3")
	b.satisfies(isFolded)

	f.web[f.node(2)].Close()
	b.shows("#pools", "n2 0 (FAULT), n3 6")
	b.satisfies(isFolded)

	f.web[f.node(1)].Close()
	f.web[f.node(3)].Close()
	b.shows("#held", "nobody")
	b.satisfies(listsAll)
	b.picture("pool-fault", 1200, 900, "light")
}
