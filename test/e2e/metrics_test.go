package e2e

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// A scraper on another host reads each node's http_listen. If the port is in use, as with two
// daemons in one namespace, the daemon logs that and nothing else is affected.
func TestMetricsAreServedOnHTTPListen(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{mesh: func(n int, text string) string {
		return strings.Replace(text, "mesh {", fmt.Sprintf("mesh {\n    http_listen 10.7.0.%d:9100", n), 1)
	}})
	taken := f.listen(f.node(3), "10.7.0.3:9100")
	f.startAll()
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: f.hostNamed("client").DialContext}}
	defer client.CloseIdleConnections()
	scrape := func(n int) string {
		res, err := client.Get(fmt.Sprintf("http://10.7.0.%d:9100/metrics", n))
		if err != nil {
			return err.Error()
		}
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		return res.Header.Get("Content-Type") + "\n" + string(text)
	}
	says := func(n int, lines ...string) {
		t.Helper()
		var last string
		f.eventually(fmt.Sprintf("the metrics of n%d to say %q", n, lines), func() bool {
			last = scrape(n)
			for _, l := range lines {
				if !strings.Contains(last, "\n"+l+"\n") {
					return false
				}
			}
			return strings.HasPrefix(last, "text/plain; version=0.0.4")
		}, func() string { return last })
	}
	state := fmt.Sprintf(`keepmesh_instance_state{instance="%s",family="ipv4",state=`, fleetName)
	says(1, state+`"MASTER"} 1`, state+`"BACKUP"} 0`, `keepmesh_mesh_members{status="alive"} 3`, `keepmesh_mesh_quorum 1`)
	says(2, state+`"MASTER"} 0`, state+`"BACKUP"} 1`)

	f.says(f.node(3).proc, "cannot listen on http_listen.*10.7.0.3:9100")
	taken.Close()
	says(3, state+`"BACKUP"} 1`)
}
