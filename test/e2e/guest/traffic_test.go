package guest

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// habit is what a connection does while it is open.
type habit string

const (
	silent   habit = "silent"   // nothing after the handshake
	idle     habit = "idle"     // nothing after three requests
	busy     habit = "busy"     // a request every trafficPause
	download habit = "download" // the server sends a line every trafficPause
	young    habit = "young"    // opened while the address moves, and busy at first
)

const (
	trafficPause = 400 * time.Millisecond
	// lossTimeout is how long a connection may hang before it counts as lost.
	lossTimeout = 40 * time.Second
	// downloadRequest makes a line server send lines by itself.
	downloadRequest = "download"
	// resetRequest makes it reset the connection.
	resetRequest = "reset"
)

// checkOf names the HTTP checks of one real server from one address.
type checkOf struct{ server, from string }

// serveLines answers each line with the host's name and that line. It passes HTTP checks, except for
// those in failing.
func (f *farm) serveLines(h *lab.Host, port int, failing *sync.Map) {
	f.t.Helper()
	l, err := h.Listen("tcp", fmt.Sprintf(":%d", port))
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go answerLines(f.t.Context(), c, h.Name(), failing)
		}
	}()
}

func answerLines(ctx context.Context, c net.Conn, name string, failing *sync.Map) {
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	withoutKeepalives(c)
	for in := bufio.NewScanner(c); in.Scan(); {
		if strings.HasPrefix(in.Text(), "GET ") {
			from, _, _ := net.SplitHostPort(c.RemoteAddr().String())
			if _, fails := failing.Load(checkOf{name, from}); !fails {
				fmt.Fprint(c, "HTTP/1.0 200 OK\r\n\r\n")
			}
			return
		}
		if tcp, ok := c.(*net.TCPConn); ok && in.Text() == resetRequest {
			_ = tcp.SetLinger(0)
			return
		}
		fmt.Fprintf(c, "%s: %s\n", name, in.Text())
		if in.Text() != downloadRequest {
			continue
		}
		go func() {
			for err := error(nil); err == nil; time.Sleep(trafficPause) {
				_, err = io.WriteString(c, "data\n")
			}
		}()
	}
}

// withoutKeepalives keeps an idle connection idle.
func withoutKeepalives(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetKeepAlive(false)
	}
}

// flow is one connection of a client.
type flow struct {
	conn     net.Conn
	in       *bufio.Reader
	service  string // its name in reports
	habit    habit
	openedAt time.Time

	mu       sync.Mutex
	requests int
	server   string // the host that has replied
	lost     error
}

// request sends a line and waits for its echo. It returns why the connection is lost, if it is.
func (c *flow) request(line string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lost != nil {
		return c.lost
	}
	c.requests++
	if line == "" {
		line = fmt.Sprint("request ", c.requests)
	}
	if c.lost = c.conn.SetDeadline(time.Now().Add(lossTimeout)); c.lost == nil {
		_, c.lost = io.WriteString(c.conn, line+"\n")
	}
	for reply := ""; c.lost == nil && !strings.HasSuffix(reply, ": "+line+"\n"); {
		reply, c.lost = c.in.ReadString('\n')
		c.server, _, _ = strings.Cut(reply, ":")
	}
	return c.lost
}

// traffic is a set of connections through virtual servers.
type traffic struct {
	f        *farm
	client   *lab.Host
	services map[string]string // addresses by name
	ctx      context.Context   // ends the busy connections
	cancel   context.CancelFunc

	mu    sync.Mutex
	flows []*flow
}

// openTraffic opens two connections of each habit to each service.
func (f *farm) openTraffic(client *lab.Host, services map[string]string, habits ...habit) *traffic {
	f.t.Helper()
	tr := &traffic{f: f, client: client, services: services}
	tr.ctx, tr.cancel = context.WithCancel(f.t.Context())
	for service := range services {
		for _, h := range append(habits, habits...) {
			if err := tr.open(service, h); err != nil {
				f.t.Fatalf("opening a connection (%s, %s): %v", service, h, err)
			}
		}
	}
	return tr
}

func (tr *traffic) open(service string, h habit) error {
	ctx, cancel := context.WithTimeout(tr.ctx, lossTimeout)
	defer cancel()
	conn, err := tr.client.DialContext(ctx, "tcp", tr.services[service])
	if err != nil {
		return err
	}
	withoutKeepalives(conn)
	context.AfterFunc(tr.ctx, func() { conn.Close() })
	c := &flow{conn: conn, in: bufio.NewReader(conn), service: service, habit: h, openedAt: time.Now()}
	tr.mu.Lock()
	tr.flows = append(tr.flows, c)
	tr.mu.Unlock()
	switch h {
	case silent:
	case idle:
		for range 3 {
			err = c.request("")
		}
	case download:
		err = c.request(downloadRequest)
	case busy, young:
		go func() {
			const youngRequests = 10
			for n := 0; c.request("") == nil && (h == busy || n < youngRequests); n++ {
				time.Sleep(trafficPause)
			}
		}()
	}
	return err
}

// during opens young connections while an operation runs. It returns how many attempts failed, which
// is no loss: their clients never had a connection.
func (tr *traffic) during(operation func()) (failed int) {
	const pause, limit = 100 * time.Millisecond, 200
	done := make(chan struct{})
	var attempts sync.WaitGroup
	attempt := func(service string) {
		if tr.open(service, young) != nil {
			tr.mu.Lock()
			failed++
			tr.mu.Unlock()
		}
	}
	attempts.Go(func() {
		for n := 0; n < limit; {
			for service := range tr.services {
				n++
				attempts.Go(func() { attempt(service) })
				select {
				case <-done:
					return
				case <-time.After(pause):
				}
			}
		}
	})
	time.Sleep(5 * pause)
	operation()
	close(done)
	attempts.Wait()
	return failed
}

// finish tries every connection, and closes it.
func (tr *traffic) finish() (lost, all []*flow) {
	defer tr.cancel()
	errs := make([]error, len(tr.flows))
	var requests sync.WaitGroup
	for n, c := range tr.flows {
		requests.Go(func() { errs[n] = c.request("") })
	}
	requests.Wait()
	for n, c := range tr.flows {
		if errs[n] != nil {
			lost = append(lost, c)
		}
	}
	return lost, tr.flows
}

// tally counts connections, as in "2 DR idle, 1 NAT young".
func tally(flows []*flow) string {
	counts := map[string]int{}
	for _, c := range flows {
		counts[c.service+" "+string(c.habit)]++
	}
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprint(counts[kind], " ", kind))
	}
	return strings.Join(parts, ", ")
}
