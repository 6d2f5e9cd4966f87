package preflight

import (
	"strings"
	"testing"
	"time"
)

func TestNetworkWithoutMulticastIsOneLineWithTheFix(t *testing.T) {
	sources := map[string]string{"lb1": "10.0.1.10", "lb2": "10.0.2.10", "lb3": "10.0.3.10"}
	for name, c := range map[string]struct {
		arrives []Kind
		lines   int
		advises bool
	}{
		"all passes":     {[]Kind{Multicast, Unicast}, 1, false},
		"unicast passes": {[]Kind{Unicast}, 1, true},
		"nothing passes": {nil, 13, true},
	} {
		var reports []Report
		for node, source := range sources {
			r := Report{Node: node, Sent: []Sent{{Source: source, Kind: Multicast}, {Source: source, Kind: Unicast}}}
			for other := range sources {
				for _, kind := range c.arrives {
					r.Heard = append(r.Heard, Heard{From: other, Kind: kind})
				}
			}
			reports = append(reports, r)
		}
		var text strings.Builder
		v := Judge(reports, nil, time.Now())
		v.Write(&text)
		if got := text.String(); strings.Count(got, "\n") != c.lines || strings.Contains(got, "`advert_transport udp`") != c.advises {
			t.Errorf("%s: want %d lines, with advice: %t; got\n%s", name, c.lines, c.advises, got)
		}
	}
}
