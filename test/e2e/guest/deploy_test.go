package guest

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/console"
)

// stubSSH names the server to update in a file, and returns when the test has emptied that file.
const stubSSH = `#!/bin/sh
echo $1 >/run/updating
while [ -s /run/updating ]; do sleep 0.5; done
`

// The manual's script updates three servers. A push runs during the first update, and a failover during the second.
func TestRollingDeployOfTheManual(t *testing.T) {
	text, err := os.ReadFile("../../../docs/load-balancing.md")
	block := regexp.MustCompile("```conf\n([^`]*virtual_server [^`]*)}\n```").FindSubmatch(text)
	script := regexp.MustCompile("```sh\n(set -e; for server [^`]*)```").FindSubmatch(text)
	if block == nil || script == nil {
		t.Fatalf("the page lacks the virtual_server or the script (%v)", err)
	}
	const address, requestGap = "10.0.0.100", 20 * time.Millisecond
	conf := func(weight int) string {
		return fmt.Sprintf("%sreal_server 10.0.0.23 80 {\nweight %d\nTCP_CHECK {\n}\n}\n}\n", block[1], weight)
	}
	install(t, binary, "/usr/local/bin/keepmesh")
	f := newFarm(t)
	user := f.host(machine{name: "client", ports: []string{inside + " 10.0.0.200/24"}})
	var sites []*site
	for n := 1; n <= 3; n++ {
		web := f.host(machine{name: fmt.Sprint("web", n), sysctls: quiet, ports: []string{fmt.Sprintf("%s 10.0.0.2%d/24", inside, n)}})
		f.run(web, "ip", "address", "add", address+"/32", "dev", "lo")
		sites = append(sites, f.serveText(web, ":80", web.Name()+" old"))
	}
	var lbs []*lab.Host
	for n := 1; n <= 2; n++ {
		lb := f.host(machine{name: fmt.Sprint("lb", n), ports: []string{fmt.Sprintf("%s 10.0.0.1%d/24", inside, n)}})
		f.start(f.member(lb, fmt.Sprint("10.0.0.1", n), "10.0.0.11 10.0.0.12"), lb, conf(1))
		lbs = append(lbs, lb)
	}
	holder, backup := lbs[0], lbs[1]
	f.perform(holder, console.Step{Command: "keepmesh status", Output: []string{"Served and redundant...", "Balanced connections of VI_web: ... has a complete copy."}})
	if holds, _ := backup.Holds(netip.MustParseAddr(address)); holds { // with nopreempt, the first to start holds it
		holder, backup = backup, holder
	}
	dir, err := holder.Outside(lab.RunDir)
	if err != nil {
		t.Fatal(err)
	}
	api := client.New(dir)
	f.write(holder, "/run/next.conf", conf(2))
	f.write(holder, "/run/updating", "")
	if err := holder.WriteFile("/run/ssh", 0o755, []byte(stubSSH)); err != nil {
		t.Fatal(err)
	}

	var background sync.WaitGroup
	ctx, stop := context.WithTimeout(t.Context(), 5*waitTimeout)
	defer background.Wait()
	defer stop()
	replies, lost := map[string]int{}, 0
	background.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(requestGap) {
			if name, err := f.get(user, "http://"+address); err != nil {
				lost++
				t.Errorf("%s: a request was lost: %v", time.Now().Format(time.StampMilli), err)
			} else {
				replies[name]++
			}
		}
	})
	launch := func(command string) (wait func()) {
		done := make(chan struct{})
		background.Go(func() {
			defer close(done)
			r, err := holder.Run(ctx, "sh", "-c", "PATH=/run:$PATH\n"+command)
			t.Logf("%s\n%s%s", command, r.Stdout, r.Stderr)
			if err != nil {
				t.Error(err)
			}
		})
		return func() { <-done }
	}
	awaitDeploy := launch(string(script[1]))
	for n, s := range sites {
		server := fmt.Sprint("10.0.0.2", n+1)
		f.eventually("the update of "+server, func() bool {
			name, _ := holder.ReadFile("/run/updating")
			return strings.TrimSpace(string(name)) == server
		}, func() string { return "another server, or none" })
		awaitPush := func() {}
		if n == 0 {
			awaitPush = launch("keepmesh config push --yes --watch 10s /run/next.conf")
			f.perform(holder, console.Step{Command: "keepmesh status", Output: []string{"...push..."}})
		}
		s.stop()
		f.eventually(server+" to be down", func() (isDown bool) {
			time.Sleep(400 * time.Millisecond) // a report is expensive in the emulator
			l, _ := api.LVS(ctx)
			l.EachServer(server, "", func(_ *status.VirtualServer, r *status.RealServer) { isDown = !r.Alive })
			return isDown
		}, func() string { return "up" })
		if n == 1 {
			launch("keepmesh failover VI_web")()
			f.holder(address, backup, holder)
		}
		s.text = s.host.Name() + " new"
		s.start()
		f.write(holder, "/run/updating", "")
		awaitPush()
	}
	awaitDeploy()
	afterwards := map[string]bool{}
	f.eventually("a reply from each updated server", func() bool {
		name, _ := f.get(user, "http://"+address)
		afterwards[name] = true
		return afterwards["web1 new"] && afterwards["web2 new"] && afterwards["web3 new"]
	}, func() string { return fmt.Sprint(afterwards) })
	stop()
	background.Wait()
	t.Logf("%d requests were lost; the replies were %v", lost, replies)
}
