package guest

import (
	byteorder "encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const manyConnections = 100_000

// TestCostOfKeptConnections prints the figures of lab/bench/README.md, with the keyword on and off.
func TestCostOfKeptConnections(t *testing.T) {
	soak(t)
	for _, keyword := range []string{"keep_connections off", "keep_connections on"} {
		t.Run(keyword, func(t *testing.T) {
			c := newDirectors(t, keepmesh, keyword, directRouting)
			isOn := strings.HasSuffix(keyword, "on")
			awaitCopy := func(connections int) {
				if isOn {
					c.copied(c.d1, connections)
				}
			}
			c.awaitTable(c.d1)
			awaitCopy(0)
			c.cost("opening the connections", func() {
				c.establish(manyConnections)
				awaitCopy(manyConnections)
			})
			c.cost("at rest", func() { time.Sleep(30 * time.Second) })
			c.powerOff(c.d2)
			c.powerOn(c.d2)
			c.awaitTable(c.d2)
			c.cost("the backup has rebooted", func() {
				if !isOn {
					time.Sleep(15 * time.Second)
					return
				}
				c.eventually("the kernel of d2 to have all connections", func() bool { return c.activeConnections(c.d2) == manyConnections },
					func() string { return strconv.Itoa(c.activeConnections(c.d2)) })
			})
		})
	}
}

// TestCostOfShortConnections prints the CPU time of the holder's daemon and sync thread.
func TestCostOfShortConnections(t *testing.T) {
	soak(t)
	const count = 6000
	for _, keyword := range []string{"keep_connections off", "lvs_sync_daemon eth1 VI_4", "keep_connections"} {
		t.Run(keyword, func(t *testing.T) {
			c := newDirectors(t, keepmesh, keyword, directRouting)
			time.Sleep(25 * time.Second) // until the daemons have finished starting
			began, before := time.Now(), c.cpuTime(c.d1)+syncThreadTime()
			c.sendSegments(count, ack, ack, ack, fin|ack)
			took, used := time.Since(began), c.cpuTime(c.d1)+syncThreadTime()-before
			t.Logf("%d connections in %.1f s: CPU time %v", count, took.Seconds(), used.Round(time.Millisecond))
		})
	}
}

// syncThreadTime returns the CPU time of the kernel's master sync daemons.
func syncThreadTime() (total time.Duration) {
	names, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, name := range names {
		text, _ := os.ReadFile(name) // a process may have ended
		if words := strings.Fields(string(text)); len(words) > userColumn+1 && strings.HasPrefix(words[1], "(ipvs-m") {
			total += time.Duration(wholeNumber(words[userColumn+1])) * tick
		}
	}
	return total
}

// The unit of the CPU times in /proc/PID/stat, and the column of the first.
const tick, userColumn = 10 * time.Millisecond, 13

// TCP flags.
const fin, ack = 0x01, 0x10

// sendBuffer limits the segments in flight to about a hundred. All hosts share the guest's one receive
// queue, which drops packets beyond a thousand.
const sendBuffer = 16 << 10

// awaitTable waits until a director's kernel has a real server, which can be after it has the address.
func (c *directors) awaitTable(h *lab.Host) {
	c.t.Helper()
	c.eventually("the table of "+h.Name(), func() bool { return c.activeConnections(h) >= 0 }, func() string { return "" })
}

// establish makes d1 count connections as established, with one segment each.
func (c *directors) establish(count int) {
	c.t.Helper()
	c.sendSegments(count, ack)
	c.eventually(fmt.Sprint(count, " connections on d1"), func() bool { return c.activeConnections(c.d1) == count },
		func() string { return strconv.Itoa(c.activeConnections(c.d1)) })
}

// sendSegments sends one segment with each of the flags on count connections through d1. The real
// servers discard the segments, which have no checksum.
func (c *directors) sendSegments(count int, flags ...byte) {
	c.t.Helper()
	const portsPerClient = 50_000
	c.run(c.d1, "sysctl", "net.ipv4.vs.sloppy_tcp=1")
	for first := 0; first < count; first += portsPerClient {
		client := fmt.Sprint("10.1.0.", 101+first/portsPerClient)
		c.run(c.client, "ip", "addr", "add", client+"/24", "dev", "eth0")
		raw, err := c.client.ListenPacket("ip4:tcp", client)
		if err != nil {
			c.t.Fatal(err)
		}
		if err := raw.(*net.IPConn).SetWriteBuffer(sendBuffer); err != nil {
			c.t.Fatal(err)
		}
		segment := make([]byte, 20)
		byteorder.BigEndian.PutUint16(segment[2:], uint16(directRouting.port))
		segment[12] = 5 << 4 // the length of the header, in words
		for n := range min(portsPerClient, count-first) {
			byteorder.BigEndian.PutUint16(segment, uint16(10_000+n))
			for _, flag := range flags {
				segment[13] = flag
				if err := sendWhenThereIsRoom(raw, segment); err != nil {
					c.t.Fatal(err)
				}
			}
		}
		raw.Close()
	}
}

// sendWhenThereIsRoom waits up to a second for the kernel to work off the previous segments. A raw
// socket with a full buffer fails instead of blocking.
func sendWhenThereIsRoom(raw net.PacketConn, segment []byte) (err error) {
	for range 100 {
		_, err = raw.WriteTo(segment, &net.IPAddr{IP: net.ParseIP(vip)})
		if !errors.Is(err, syscall.ENOBUFS) {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	return err
}

// procLines returns the words of each line of a file below /proc, as a host's first process sees it.
func (c *directors) procLines(h *lab.Host, name string) (lines [][]string) {
	text, _ := h.ReadFile("/proc/" + name) // a process may have ended
	for line := range strings.Lines(string(text)) {
		lines = append(lines, strings.Fields(line))
	}
	return lines
}

func wholeNumber(word string) int {
	n, _ := strconv.Atoi(word)
	return n
}

// activeConnections returns the kernel's count, or -1 if it has no real server.
func (c *directors) activeConnections(h *lab.Host) int {
	total := -1
	for _, words := range c.procLines(h, "1/net/ip_vs") {
		if len(words) == 6 && words[2] == "Route" {
			total = max(total, 0) + wholeNumber(words[4])
		}
	}
	return total
}

// cpuTime returns the processor time of all processes of a host.
func (c *directors) cpuTime(h *lab.Host) (total time.Duration) {
	c.t.Helper()
	processes, err := h.Processes()
	if err != nil {
		c.t.Fatal(err)
	}
	for _, p := range processes {
		for _, words := range c.procLines(h, fmt.Sprint(p.PID, "/stat")) {
			at := userColumn + strings.Count(p.Comm, " ")
			total += time.Duration(wholeNumber(words[at])+wholeNumber(words[at+1])) * tick
		}
	}
	return total
}

// meshBytes returns what d1 has sent on the network of the mesh, which includes forwarded packets.
func (c *directors) meshBytes() int {
	const sentColumn = 9
	for _, words := range c.procLines(c.d1, "1/net/dev") {
		if words[0] == "eth1:" {
			return wholeNumber(words[sentColumn])
		}
	}
	return 0
}

// cost prints what a phase costs, and how late the holder's adverts are meanwhile.
func (c *directors) cost(phase string, run func()) {
	c.t.Helper()
	var mu sync.Mutex
	var last time.Duration
	var delays []time.Duration
	sniffer, err := c.Sniff(c.t.Context(), func(f lab.Frame) {
		if a, ok := lab.DecodeAdvert(f.Bytes); ok && a.Src == netip.MustParseAddr("10.1.0.1") {
			mu.Lock()
			defer mu.Unlock()
			if last != 0 {
				delays = append(delays, (f.At - last - time.Second).Abs())
			}
			last = f.At
		}
	})
	if err != nil {
		c.t.Fatal(err)
	}
	began, holder, backup, bytes := time.Now(), c.cpuTime(c.d1), c.cpuTime(c.d2), c.meshBytes()
	run()
	c.t.Logf("%s: %.1f s; CPU time of the holder %v, of the backup %v; %d kB sent",
		phase, time.Since(began).Seconds(), c.cpuTime(c.d1)-holder, c.cpuTime(c.d2)-backup, (c.meshBytes()-bytes)/1000)
	if _, err := sniffer.Stop(); err != nil {
		c.t.Fatal(err)
	}
	mu.Lock()
	defer mu.Unlock()
	if slices.Sort(delays); len(delays) > 0 {
		c.t.Logf("%s: %d adverts deviate from their interval by %v in the median, and by %v at most", phase, len(delays), delays[len(delays)/2], delays[len(delays)-1])
	}
}
