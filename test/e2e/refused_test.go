package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// A node with different authentication rejects the adverts that it receives. Every node shows that
// cause, and each event about it appears once.
func TestRefusedAdvertsAreNotReportedAsLost(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{conf: func(_ int, text string) string {
		return edit(t, text, "    advert_int", "    authentication {\n        auth_type PASS\n        auth_pass secret12\n    }\n    advert_int")
	}})
	f.startAll()
	n2 := f.node(2)
	for _, x := range []struct{ old, text, cause string }{
		{"secret12", "another1", `n2 refuses the adverts of n1: wrong password`},
		{"auth_type PASS", "auth_type AH", `n2 has auth_type AH and n1 does not, so neither reads the other's adverts`},
	} {
		f.reload(n2.Host, n2.proc, edit(t, n2.conf, x.old, x.text))
		f.happened(n2, "ALARM VI_1 .*"+x.cause)
		for _, m := range f.nodes {
			f.shows(m, "Use the same authentication on all nodes")
		}
		f.pass(3 * time.Second) // a repeated alarm would appear within a few intervals
		for _, m := range f.nodes {
			var about []string
			for _, line := range f.history(m) {
				if regexp.MustCompile(`one-way|no other node receives|firewall`).MatchString(line) {
					t.Errorf("%s reports refused adverts as lost: %s", m.Name(), line)
				}
				if strings.HasPrefix(line, "ALARM") {
					about = append(about, line)
				}
			}
			if len(slices.Compact(slices.Sorted(slices.Values(about)))) != len(about) {
				t.Errorf("%s repeats an alarm:\n%s", m.Name(), strings.Join(about, "\n"))
			}
		}
		f.reload(n2.Host, n2.proc, n2.conf)
		f.verdict(n2, "")
	}
	f.says(n2.proc, `\(VI_1\) received an invalid passwd!`) // as keepalived
}
