package client_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// This lists the holders, and moves an address to another node for ten minutes.
func Example() {
	runDir, stop := fakeDaemon() // a real daemon uses /run/keepmesh
	defer stop()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	c := client.New(runDir)
	s, err := c.Status(ctx)
	if err != nil {
		panic(err)
	}
	for _, i := range s.Instances {
		fmt.Println(i.Owner, "holds", i.Name)
	}
	for _, alarm := range s.Alarms {
		if alarm.Kind == status.OfFlapping {
			fmt.Println("not moving anything:", alarm.Text)
			return
		}
	}
	moved, err := c.Failover(ctx, client.Failover{What: "VI_web", Hold: 10 * time.Minute})
	if err != nil {
		panic(err) // the daemon refuses if no other node can serve
	}
	fmt.Println("moved to", moved.Done[0].To)
	// Output:
	// lb1 holds VI_web
	// moved to lb2
}

// fakeDaemon serves two fixed replies, so that the example needs no cluster.
func fakeDaemon() (runDir string, stop func()) {
	runDir, err := os.MkdirTemp("", "keepmesh")
	if err != nil {
		panic(err)
	}
	listener, err := net.Listen("unix", filepath.Join(runDir, client.SocketName))
	if err != nil {
		panic(err)
	}
	replies := map[string]string{
		"/v1/status":   `{"instances": [{"name": "VI_web", "owner": "lb1"}]}`,
		"/v1/failover": `{"done": [{"instance": "VI_web", "from": "lb1", "to": "lb2"}]}`,
	}
	reply := func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, replies[r.URL.Path]) }
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(reply), ReadHeaderTimeout: time.Minute}}
	server.Start()
	return runDir, func() {
		server.Close()
		os.RemoveAll(runDir)
	}
}
