package e2e

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// The endpoints that load balancers poll follow the holder, through a takeover and a stall. Events
// survive the process that recorded them, and are listed in a consistent order.
func TestHealthAndEvents(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{mesh: func(n int, text string) string {
		return strings.Replace(text, "mesh {", fmt.Sprintf("mesh {\n    http_listen 10.7.0.%d:9100", n), 1)
	}})
	f.startAll()
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DialContext: f.hostNamed("client").DialContext, DisableKeepAlives: true}}
	code := func(n int, path string) (int, string) {
		res, err := client.Get(fmt.Sprintf("http://10.7.0.%d:9100%s", n, path))
		if err != nil {
			return 0, err.Error()
		}
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		return res.StatusCode, string(text)
	}
	becomes := func(n int, path string, want int) {
		t.Helper()
		var got int
		var text string
		f.eventually(fmt.Sprintf("n%d to answer %d to %s", n, want, path), func() bool { got, text = code(n, path); return got == want },
			func() string { return fmt.Sprint(got, " ", text) })
	}
	holder := "/holder/" + fleetVIP
	becomes(1, holder, 200)
	for _, x := range []struct {
		n    int
		path string
		want int
	}{{2, holder, 503}, {1, "/holder/10.7.0.99", 503}, {1, "/holder/web", 400}, {1, "/healthz", 200}, {2, "/healthz", 200}} {
		if got, text := code(x.n, x.path); got != x.want {
			t.Errorf("n%d answers %d to %s: %s", x.n, got, x.path, text)
		}
	}
	// The holder's vrrp process stalls and the kernel silences it. n1 must stop reporting itself as
	// the holder before n2 starts to.
	first := f.node(1)
	pid := f.pid(first, pidVRRP)
	f.freeze(first, pid)
	both := false
	f.eventually("n2 to hold", func() bool {
		one, _ := code(1, holder)
		two, _ := code(2, holder)
		both = both || one == 200 && two == 200
		return two == 200
	}, func() string { return "" })
	if both {
		violated(t, "both nodes reported themselves as the holder")
	}
	becomes(1, "/healthz", 503)
	f.thaw(first, pid)
	becomes(1, holder, 200)
	becomes(2, holder, 503)

	f.stop(first.proc)
	f.start(first)
	f.joined()
	var text string
	f.eventually("n3 to have the events of n1 from before its restart", func() bool {
		_, text = f.cli(f.node(3), "events", "--since", "10m")
		return strings.Count(text, "n1         state     VI_1: BACKUP -> MASTER") >= 2
	}, func() string { return text })
	// Time orders the events of different nodes. One node's events keep the order in which they
	// were recorded, although those from its vrrp process carry a slightly earlier time.
	last, lastNode := "", ""
	for line := range strings.Lines(text) {
		at, node := line[:12], strings.Fields(line)[1]
		if at < last && node != lastNode {
			t.Errorf("%s of %s comes after %s of %s", at, node, last, lastNode)
		}
		last, lastNode = at, node
	}
}
