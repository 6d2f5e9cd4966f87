package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// enrolment writes the files that make this host a member: mesh.conf and the key. The daemon does
// that or, if it is not running yet, the command.
type enrolment struct {
	path          string          // of mesh.conf
	ownFile       string          // the path of keepalived.conf; empty if the host will run none
	virtual       map[string]bool // the floating addresses, which cannot be bound to
	advertSources []string        // addresses that adverts are sent from
	heartbeats    heartbeats      // the instances whose adverts have their own network
	peerLinkPort  uint16          // that the daemon has open; 0 if none
	witness       *Witness        // nil for the host's main daemon
}

// Found makes a host without a running daemon the first node of a new cluster. path is that of
// mesh.conf, and ownFile that of keepalived.conf.
func Found(path, ownFile string, q client.Invite) error {
	if err := checkInvite(&q); err != nil {
		return err
	}
	return (&enrolment{path: path, heartbeats: heartbeatsInFile(ownFile)}).found(q)
}

// Join makes a host without a running daemon a member of the cluster that an invitation names.
func Join(ctx context.Context, path, ownFile string, q client.Join) error {
	return (&enrolment{path: path, ownFile: ownFile, heartbeats: heartbeatsInFile(ownFile)}).join(ctx, q)
}

func (n *enrolment) found(q client.Invite) error {
	if err := checkNames(q.Cluster, hostName()); err != nil {
		return err
	}
	addr, err := n.bindAddress(q.Bind)
	if err != nil {
		return err
	}
	port, err := portTest{bind: addr, ownPeerLink: n.peerLinkPort}.choose(q.Port, link.DefaultPort)
	if err != nil {
		return err
	}
	if err := checkWritable(n.path, n.witness.DataDir()); err != nil {
		return err
	}
	key := make([]byte, 32)
	rand.Read(key)
	own := joinResponse{Cluster: q.Cluster, Keys: [][]byte{key}, Port: int(port), Seeds: []string{addr.String()}, Role: string(config.Voter)}
	return (&meshFile{joinResponse: own, Node: hostName(), Bind: addr, SecondBind: n.secondBind(q.Bind, addr, port)}).write(n.path)
}

func (n *enrolment) join(ctx context.Context, q client.Join) error {
	t, err := parseToken(q.Token)
	if err != nil {
		return err
	}
	name := cmp.Or(q.Name, hostName())
	if err := checkNames(name); err != nil {
		return err
	}
	// Check first, because redeeming the token changes the cluster.
	if err := checkWritable(n.path, n.witness.DataDir()); err != nil {
		return err
	}
	own, err := n.addressFor(t, q)
	if err != nil {
		return err
	}
	t.Addrs = slices.DeleteFunc(t.Addrs, func(member string) bool { return member == own.String() })
	if len(t.Addrs) == 0 {
		return fmt.Errorf("the inviting node uses %s, which is also an address of this host; %s", own.Addr(), rebindAdvice)
	}
	request := joinRequest{Name: name, Replaces: q.Replace}
	if own.IsValid() {
		var stop func()
		if request.Callback, stop, err = listenForCallback(ctx, own); err != nil {
			return err
		}
		defer stop()
	}
	if q.KeepAddresses {
		request.Addresses = xslices.Map(slices.Sorted(maps.Keys(n.virtual)), bareAddress)
		if err := n.describeTo(&request, t, own, q.Bind); err != nil {
			return err
		}
	}
	w, member, err := t.redeem(ctx, request)
	if _, lost := errors.AsType[lossError](err); lost {
		return &host.Error{Code: http.StatusPreconditionFailed, Err: err}
	}
	if _, isUnsuited := errors.AsType[ObstacleError](err); isUnsuited {
		return &host.Error{Code: http.StatusPreconditionRequired, Err: err}
	}
	if err != nil {
		return err
	}
	if w.Operator && q.CA == "" {
		return fmt.Errorf("the cluster %s uses certificates from its own CA; give this host one with --ca, --cert and --key", w.Cluster)
	}
	bind, err := n.bindAddress(cmp.Or(q.Bind, sourceTo(member)))
	if err != nil {
		return err
	}
	w.Port = int(own.Port())
	if n.witness != nil {
		if w.Role == string(config.Observer) {
			return errors.New("the invitation is for an observer; create one with `keepmesh cluster invite --role witness`")
		}
		w.Role = string(config.Witness)
	}
	second := n.secondBind(q.Bind, bind, own.Port())
	return (&meshFile{joinResponse: w, Node: name, Bind: bind, SecondBind: second, CA: q.CA, Cert: q.Cert, Key: q.Key, witness: n.witness}).write(n.path)
}

// addressFor returns the tested cluster address of a joining host, or only its port if no route leads to
// the inviting node. It picks no other port by itself, because the members' firewalls may not allow that.
func (n *enrolment) addressFor(t *token, q client.Join) (netip.AddrPort, error) {
	var bind netip.Addr
	if text := cmp.Or(q.Bind, sourceTo(t.Addrs[0])); text != "" {
		var err error
		if bind, err = n.bindAddress(text); err != nil {
			return netip.AddrPort{}, err
		}
	}
	port := cmp.Or(q.Port, t.port())
	if n.witness != nil {
		port = n.witness.Port
	}
	return netip.AddrPortFrom(bind, port), portTest{bind: bind, ownPeerLink: n.peerLinkPort}.check(port)
}

// checkWritable tests whether there is room for mesh.conf and for the state of a new member.
func checkWritable(path, dataDir string) error {
	for _, x := range []struct {
		dir  string
		mode os.FileMode
		size int
	}{{filepath.Dir(path), 0o755, 4 << 10}, {dataDir, 0o700, 512 << 10}} {
		err := safepath.MkdirAll(x.dir, x.mode)
		if err == nil {
			probe := filepath.Join(x.dir, ".room")
			if err = atomicfile.Write(probe, make([]byte, x.size)); err == nil {
				err = os.Remove(probe)
			}
		}
		if err != nil {
			return fmt.Errorf("this host cannot become a member because %s is not writable (%w); fix that and run the same command again", x.dir, err)
		}
	}
	return nil
}

// checkNames rejects names that mesh.conf would not accept, before that file is written.
func checkNames(names ...string) error {
	for _, n := range names {
		if !config.IsMeshName(n) {
			return fmt.Errorf("%q is not a valid name for a cluster or a node; use 1 to 63 letters, digits, dots, dashes and underscores, starting with a letter or digit", n)
		}
	}
	return nil
}

// bindAddress returns the given address or, if text is empty, picks one of this host. It is never a
// floating address.
func (n *enrolment) bindAddress(text string) (netip.Addr, error) {
	if text != "" {
		ip, err := netip.ParseAddr(text)
		switch {
		case err != nil:
			return ip, fmt.Errorf("--bind %s is not an address", text)
		case n.virtual[ip.Unmap().String()]:
			return ip, fmt.Errorf("%s is a virtual address that moves between nodes; give a permanent address of this host with --bind", ip)
		}
		return ip.Unmap(), nil
	}
	if list := n.heartbeats.private(); len(list) > 0 {
		return list[0].adverts, nil
	}
	usable := func(text string) bool {
		ip, err := netip.ParseAddr(text)
		return err == nil && !n.virtual[text] && ip.IsGlobalUnicast()
	}
	// The documentation prefixes stand for any host behind the default route.
	for _, a := range append(slices.Clone(n.advertSources), sourceTo("192.0.2.1:9"), sourceTo("[2001:db8::1]:9")) {
		if usable(a) {
			return netip.ParseAddr(a)
		}
	}
	var all []string
	addrs, _ := net.InterfaceAddrs() // after an error, the operator is asked for --bind
	for _, a := range addrs {
		if p, ok := a.(*net.IPNet); ok && usable(p.IP.String()) {
			all = append(all, p.IP.String())
		}
	}
	switch len(all) {
	case 0:
		return netip.Addr{}, errors.New("this host has no address that other nodes can reach; configure one, or give it with --bind")
	case 1:
		return netip.ParseAddr(all[0])
	}
	return netip.Addr{}, fmt.Errorf("this host has %d addresses and no default route; use --bind to choose the one that the other nodes reach: %s", len(all), strings.Join(all, ", "))
}

// secondBind returns the address for a second path, so that the cluster uses both the adverts' and the
// clients' network. It is invalid if there is no usable one, or if the operator has given --bind.
func (n *enrolment) secondBind(given string, first netip.Addr, port uint16) netip.Addr {
	second := n.heartbeats.private().counterpart(first)
	if given != "" || !second.IsValid() || isPublic(second) {
		return netip.Addr{}
	}
	if err := (portTest{bind: second, ownPeerLink: n.peerLinkPort}).check(port); err != nil {
		return netip.Addr{}
	}
	return second
}

// sourceTo returns the source address that this host would use to reach addr, or "" if there is no
// route. It sends nothing, and avoids temporary IPv6 addresses (RFC 8981).
func sourceTo(addr string) string {
	d := net.Dialer{Control: func(network, _ string, c syscall.RawConn) error {
		if network != "udp6" {
			return nil
		}
		return c.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublic) // fails on a kernel without temporary addresses
		})
	}}
	conn, err := d.Dial("udp", addr)
	if err != nil {
		return ""
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String()
}

// preferPublic is IPV6_PREFER_SRC_PUBLIC of linux/in6.h.
const preferPublic = 2

func hostName() string {
	name, _ := os.Hostname()
	return name
}

// meshFile is the content of a generated mesh.conf.
type meshFile struct {
	joinResponse
	Node          string
	Bind          netip.Addr
	SecondBind    netip.Addr // invalid for a single path
	CA, Cert, Key string
	witness       *Witness // nil for the host's main daemon
	movesHTTP     bool     // the default of http_listen is not available
}

func (f *meshFile) text(keyFile string) string {
	var b strings.Builder
	line := func(key, value string) { fmt.Fprintf(&b, "    %-16s %s\n", key, value) }
	b.WriteString("mesh {\n")
	line("cluster_name", f.Cluster)
	line("node_name", f.Node)
	bind := f.Bind.String()
	if f.SecondBind.IsValid() {
		bind += " " + f.SecondBind.String()
	}
	line("bind", bind)
	if f.Port != link.DefaultPort {
		line("port", fmt.Sprint(f.Port))
	}
	line("join", "{ "+strings.Join(f.Seeds, " ")+" }")
	// With a size of 1, the host would form a cluster of its own before it has reached a seed.
	if f.Size > 1 && f.Role != string(config.Observer) {
		line("bootstrap_expect", fmt.Sprint(f.Size))
	}
	line("role", f.Role)
	line("encrypt_key_file", keyFile)
	if f.witness != nil {
		line("data_dir", f.witness.DataDir())
		line("pushed_commands", "none") // no cluster may run programs on a host that has the keys of others
	}
	if f.movesHTTP {
		line("http_listen", fmt.Sprint("127.0.0.1:", f.Port+1)) // the peer link only uses UDP
	}
	if f.CA != "" {
		fmt.Fprintf(&b, "    tls {\n        ca   %s\n        cert %s\n        key  %s\n    }\n", f.CA, f.Cert, f.Key)
	}
	var fencing string
	if f.Policy != "" {
		fencing += "        policy       " + f.Policy + "\n"
	}
	if f.OnLoss == "hold" {
		fencing += "        on_mesh_loss hold\n"
	}
	if fencing != "" {
		b.WriteString("    fencing {\n" + fencing + "    }\n")
	}
	b.WriteString("}\n")
	return b.String()
}

// write writes the key next to mesh.conf, and mesh.conf last. Until that file exists, the same
// command can be repeated.
func (f *meshFile) write(path string) error {
	keyFile := filepath.Join(filepath.Dir(path), "gossip.key")
	f.movesHTTP = f.witness != nil || errors.Is(tryPort(defaultHTTPListen), syscall.EADDRINUSE)
	for _, step := range []func() error{
		func() error { return archiveState(f.witness.DataDir()) },
		func() error { return safepath.MkdirAll(filepath.Dir(path), 0o755) },
		func() error { return link.WriteKeyFile(keyFile, f.Keys[0], f.Keys[1:]...) },
		func() error { return atomicfile.WriteWithMode(path, []byte(f.text(keyFile)), 0o644) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("this host cannot become a member (%w); fix that and run the same command again", err)
		}
	}
	return nil
}
