package compare

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

// keepalivedReloads matches what keepalived logs when a reload begins.
var keepalivedReloads = regexp.MustCompile(`Reloading`)

// node is a host with the service and the daemon under test.
type node struct {
	site    *site
	name    Node
	machine machine
	host    *lab.Host
	service *service
	daemons []*lab.Proc // every daemon that has run on the host, the current one last
}

func (s *site) newNode(ctx context.Context, name Node) *node {
	n := &node{site: s, name: name, machine: machineOf(name)}
	n.host = s.add(ctx, n.machine)
	n.service = &service{host: n.host, name: name, ends: s.ends}
	if s.topology == Racks {
		s.add(ctx, n.machine.backend())
		n.service.backend = n.machine.backend().address()
	}
	// keepalived resolves its host name at each start and reload, and would wait 10 s for DNS.
	script.Check(n.host.WriteFile("/etc/hosts", 0o644, fmt.Appendf(nil, "127.0.0.1 localhost\n%s %s\n", n.machine.address(), name)))
	script.Check(n.host.WriteFile(keyFile, 0o600, []byte(clusterKey)))
	script.Check(n.host.WriteFile(checkScript, 0o755, []byte(checkScriptText)))
	n.setScripts(scripts{})
	script.Check(n.service.boot())
	return n
}

func (n *node) setScripts(s scripts) {
	script.Check(n.host.WriteFile(notifyScript, 0o755, []byte(s.text(n.name, n.site.journal.path))))
}

func (n *node) conf() string { return n.site.layout.system.conf(n.site.wiring.iface(n.machine)) }

func (n *node) daemon() *lab.Proc { return n.daemons[len(n.daemons)-1] }

func (n *node) startDaemon() {
	system := n.site.layout.system
	if system == Keepalived {
		n.daemons = append(n.daemons, script.Must(n.host.Keepalived(n.conf())))
		return
	}
	n.daemons = append(n.daemons, script.Must(n.host.Keepmesh(n.site.bin, n.conf(), system.meshConf(n.machine, n.site.wiring))))
}

func (n *node) stopDaemon(ctx context.Context) {
	n.site.modified = true
	script.Must(n.daemon().Stop(ctx))
}

// reloadDaemon does what `systemctl reload` does.
func (n *node) reloadDaemon(ctx context.Context) {
	n.site.modified = true
	if n.site.layout.system != Keepalived {
		script.Check(n.command(ctx, "reload"))
		return
	}
	script.Check(n.daemon().Signal(syscall.SIGHUP))
	script.Must(n.daemon().WaitOutput(ctx, keepalivedReloads))
}

// powerOff cuts the power, so the clients get no packet from the sockets that die.
func (n *node) powerOff() {
	script.Check(n.host.Kill())
	n.service.shutDown()
	n.site.ends.closeOn(n.name)
	n.site.journal.add(entry{at: lab.Now(), node: n.name, action: stateOff})
}

// powerOn boots the host, and starts the service before the daemon.
func (n *node) powerOn(ctx context.Context) {
	script.Check(n.host.Boot(ctx))
	n.site.configure(ctx, n.host, n.machine)
	script.Check(n.service.boot())
	script.Check(n.service.start())
	n.startDaemon()
}

// signalAll signals every process of the host.
func (n *node) signalAll(sig syscall.Signal) {
	for _, p := range script.Must(n.host.Processes()) {
		_ = n.host.Signal(sig, p.PID) // a script may have exited; isStopped verifies the effect
	}
}

// isStopped reports whether the daemon's first process is stopped by a signal.
func (n *node) isStopped() bool {
	_, pid := n.daemon().PID()
	for _, p := range script.Must(n.host.Processes()) {
		if p.PID == pid {
			return p.State == 'T'
		}
	}
	return false
}

func (n *node) command(ctx context.Context, args ...string) error {
	argv := append([]string{n.site.bin}, args...)
	res, err := n.host.Run(ctx, append(argv, "--run-dir", lab.RunDir)...)
	if err != nil {
		return fmt.Errorf("%w: %s", err, res.Stdout)
	}
	return nil
}

// push makes the configuration the cluster's first version, as the README does.
func (n *node) push(ctx context.Context) {
	script.Check(n.host.WriteFile(pushedFile, 0o644, []byte(n.conf())))
	until(ctx, func() error {
		if report, err := n.status(ctx); err != nil || !report.Quorum.Have {
			return errors.Join(fmt.Errorf("%s has no majority", n.name), err)
		}
		return n.command(ctx, "config", "push", "--yes", "--now", pushedFile)
	})
}

// status is the part of a daemon's status that the comparison needs.
type status struct {
	Quorum       struct{ Have bool }
	DefaultFence struct{ State, Reason string } `json:"default_fence"`
	Instances    []struct {
		Replaced struct {
			WithinMS int64  `json:"within_ms"`
			Why      string `json:"why"`
		}
	}
}

// checkFenced returns an error unless the cluster has fenced itself by default.
func (s status) checkFenced() error {
	if s.DefaultFence.State != "active" {
		return fmt.Errorf("the default fence is not active: %+v", s.DefaultFence)
	}
	return nil
}

func (n *node) status(ctx context.Context) (status, error) { return statusOf(ctx, n.host) }

func statusOf(ctx context.Context, h *lab.Host) (s status, err error) {
	err = script.Attempt(func() {
		socket := filepath.Join(script.Must(h.Outside(lab.RunDir)), "api.sock")
		t := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}}
		res := script.Must(t.RoundTrip(script.Must(http.NewRequestWithContext(ctx, http.MethodGet, "http://keepmesh/v1/status", nil))))
		defer res.Body.Close()
		script.Check(json.NewDecoder(res.Body).Decode(&s))
	})
	return s, err
}

// failoverTime returns the failover time that the node promises, or an error while something limits it.
func (n *node) failoverTime(ctx context.Context) (time.Duration, error) {
	report, err := n.status(ctx)
	if err != nil || len(report.Instances) != 1 {
		return 0, errors.Join(fmt.Errorf("%s does not report its instance", n.name), err)
	}
	if err := report.checkFenced(); err != nil && n.site.layout.system == Witnessed {
		return 0, err
	}
	replaced := report.Instances[0].Replaced
	if replaced.WithinMS == 0 || replaced.Why != "" {
		return 0, fmt.Errorf("%s does not promise the configured failover time: %+v", n.name, replaced)
	}
	return time.Duration(replaced.WithinMS) * time.Millisecond, nil
}

func (n *node) log() string {
	var text strings.Builder
	for _, p := range n.daemons {
		text.WriteString(p.Output())
	}
	return text.String()
}

func (n *node) logTail() string {
	text := n.log()
	return text[max(0, len(text)-600):]
}
