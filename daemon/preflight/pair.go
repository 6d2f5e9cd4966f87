package preflight

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// The mesh's ports: gossip, streams and the API on the first, by UDP and TCP; adverts
// and leases on the second, by UDP.
const (
	meshPort     = 7946
	peerLinkPort = meshPort + 1
)

const pairRun = 1 // the run ID for two hosts that cannot agree on one

// Pair tests the path between this host and another that runs Pair at the same time, until ctx
// ends. Each packet echoes what its sender has received, so both hosts learn both directions.
// kernelLacks is meshpreflight.KernelLacks, which this package must not import.
func Pair(ctx context.Context, p Port, kernelLacks func() []string) (Verdict, error) {
	own, other := p.Source.String(), p.Peers[0].String()
	if p.Source.Is4() != p.Peers[0].Is4() {
		return Verdict{}, errors.New("the two addresses are of different families")
	}
	rules := ReadRules(ctx)
	us, them := Report{Node: own}, Report{Node: other}
	reached := Reached{Node: other}
	var all sync.WaitGroup
	all.Go(func() { us.Sent, us.Heard = Probe(ctx, own, pairRun, []Port{p}) })
	all.Go(func() { reached.TCP = probeTCP(ctx, p.Source, p.Peers[0]) })
	all.Go(func() { reached.Gossip = probeUDP(ctx, p.Source, p.Peers[0], meshPort) })
	all.Go(func() {
		if reason := probeUDP(ctx, p.Source, p.Peers[0], peerLinkPort); reason != "" {
			reached.Wire = []string{own + ": " + reason}
		}
	})
	all.Wait()
	us.Heard = slices.DeleteFunc(us.Heard, func(h Heard) bool { return h.From != other })
	if len(us.Heard) == 0 && reached.TCP != "" && reached.Gossip != "" {
		return Judge([]Report{us}, map[string]string{other: "nothing arrived from it. Run `keepmesh preflight " + other + " " + own + "` there at the same time"}, time.Now()), nil
	}
	rules.Again(ctx)
	us.Rules, us.Silences = InTheWay(rules, meshPort, []Port{p})
	us.Lacks, us.Agents = kernelLacks(), Agents(os.DirFS("/"))
	us.Reached, us.Clock, them.Clock = []Reached{reached}, time.Now(), time.Now()
	if len(us.Heard) > 0 {
		them.Clock = them.Clock.Add(us.Heard[0].Ahead)
	}
	for _, s := range us.Sent {
		if _, is := s.Kind.vip(); is && !slices.ContainsFunc(us.Heard, func(h Heard) bool { return slices.Contains(h.Echo, sends+s.Kind) }) {
			continue
		}
		// The other host sends the same kinds, and echoes what it has received.
		them.Sent = append(them.Sent, Sent{Interface: "its interface", Source: other, MTU: s.MTU, Kind: s.Kind})
	}
	for _, h := range us.Heard {
		for _, kind := range h.Echo {
			if !strings.HasPrefix(string(kind), sends) && !slices.ContainsFunc(them.Heard, func(x Heard) bool { return x.Kind == kind }) {
				them.Heard = append(them.Heard, Heard{From: own, Source: own, Kind: kind})
			}
		}
	}
	if len(us.Heard) == 0 {
		them.Heard = nil
	}
	return Judge([]Report{us, them}, nil, time.Now()), nil
}

// probeTCP listens on the mesh port and dials the other host's until it connects. It returns the
// last error, or "". If a daemon already has the port, the daemon accepts the connections.
func probeTCP(ctx context.Context, own, other netip.Addr) string {
	if l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(own, meshPort))); err == nil {
		defer func() { <-ctx.Done(); l.Close() }()
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				c.Close()
			}
		}()
	}
	last := ""
	for ctx.Err() == nil {
		dial := net.Dialer{Timeout: time.Second, LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(own, 0))}
		c, err := dial.DialContext(ctx, "tcp", netip.AddrPortFrom(other, meshPort).String())
		if err == nil {
			c.Close()
			return ""
		}
		if ctx.Err() == nil {
			last = err.Error()
		}
		time.Sleep(pause)
	}
	return last
}

// probeUDP exchanges datagrams with the other host. It returns an error text if none arrives.
func probeUDP(ctx context.Context, own, other netip.Addr, port uint16) string {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(own, port)))
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Sprintf("UDP port %d is in use on this host. Stop the daemon, or run `keepmesh preflight` without addresses", port)
	}
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	heard, b := false, make([]byte, 64)
	for ctx.Err() == nil {
		_, _ = c.WriteToUDPAddrPort([]byte(magic), netip.AddrPortFrom(other, port)) // lost ones are sent again
		_ = c.SetReadDeadline(time.Now().Add(pause))
		n, from, err := c.ReadFromUDPAddrPort(b)
		if err == nil && from.Addr().Unmap() == other && strings.HasPrefix(string(b[:n]), magic) {
			heard = true
			time.Sleep(pause)
		}
	}
	if heard {
		return ""
	}
	return fmt.Sprintf("nothing arrives from %s on UDP port %d", other, port)
}
