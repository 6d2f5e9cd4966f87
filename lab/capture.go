package lab

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/bpf"

	"github.com/keepmesh/keepmesh/lab/script"
)

// CaptureVRRP is the tcpdump filter for all VRRP traffic.
const CaptureVRRP = "proto 112 or proto 51 or ip6 proto 112"

// Capture is a running recording of the frames that enter the switches.
type Capture struct {
	sniffer *Sniffer
	frames  []Packet // as recorded: origin, time and bytes
}

// Packets are the frames of a capture, decoded by tshark.
type Packets struct {
	Dropped int // frames that the kernel dropped before tcpdump
	List    []Packet
}

// Packet is one captured frame. Fields that the frame lacks are zero.
type Packet struct {
	Time     time.Time // wall clock
	Host     string    // the host whose port it entered by
	Iface    string
	Src, Dst netip.Addr
	TTL      int
	TOS      int
	Protocol string // tshark's, such as eth:ethertype:ip:vrrp
	Version  int    // this and the following fields are VRRP's
	VRID     int
	Priority int
	Auth     int           // version 2: 0 none, 1 PASS, 2 AH
	Interval time.Duration // between adverts
	Checksum int           // of VRRP, by tshark: 1 good, 0 bad, 2 unverified, -1 none
	Expert   []string      // tshark's warnings and errors
	Raw      []byte        // the Ethernet frame
}

// Capture records the frames that enter the switches and match a tcpdump filter. The empty filter
// matches everything. The capture is running when Capture returns.
//
// tcpdump compiles the filter, but the lab's own sniffer records. tcpdump drops root, which fails
// in a user namespace, and the sniffer knows the ingress port without adding cooked headers to the
// file.
func (l *Lab) Capture(ctx context.Context, filter string) (*Capture, error) {
	program, err := compileFilter(ctx, filter)
	if err != nil {
		return nil, fmt.Errorf("capture: %w", err)
	}
	c := &Capture{}
	c.sniffer, err = l.sniff(ctx, program, func(f Frame) {
		c.frames = append(c.frames, Packet{Time: time.Now().Add(f.At - Now()), Host: f.Host, Iface: f.Iface, Raw: bytes.Clone(f.Bytes)})
	})
	if err != nil {
		return nil, fmt.Errorf("capture: %w", err)
	}
	return c, nil
}

// compileFilter uses tcpdump to compile an expression to a socket filter.
func compileFilter(ctx context.Context, filter string) ([]bpf.RawInstruction, error) {
	out, err := output(ctx, "tcpdump", "-y", "EN10MB", "-ddd", filter)
	if err != nil {
		return nil, fmt.Errorf("compiling the filter %q: %w", filter, err)
	}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	var program []bpf.RawInstruction
	for _, line := range lines[1:] { // the first line is the instruction count
		var i bpf.RawInstruction
		if _, err := fmt.Sscan(line, &i.Op, &i.Jt, &i.Jf, &i.K); err != nil {
			return nil, fmt.Errorf("compiling the filter %q: tcpdump printed %q", filter, out)
		}
		program = append(program, i)
	}
	return program, nil
}

// Stop ends the capture and decodes it with tshark.
func (c *Capture) Stop(ctx context.Context) (*Packets, error) {
	dropped, err := c.sniffer.Stop()
	p := &Packets{Dropped: int(dropped), List: c.frames}
	if err == nil && len(p.List) > 0 {
		err = script.Attempt(func() { p.judge(ctx) })
	}
	if err != nil {
		return nil, fmt.Errorf("capture: %w", err)
	}
	return p, nil
}

// tsharkFields is the order of columns that parsePacket reads.
var tsharkFields = []string{
	"frame.number", "frame.time_epoch", "frame.protocols", "ip.src", "ip.dst", "ipv6.src", "ipv6.dst",
	"ip.ttl", "ipv6.hlim", "ip.dsfield", "vrrp.version", "vrrp.virt_rtr_id", "vrrp.prio", "vrrp.auth_type",
	"vrrp.adver_int", "vrrp.short_adver_int", "vrrp.checksum.status", "ip.checksum.status",
	"_ws.expert.severity", "_ws.expert.message", "_ws.malformed",
}

// tshark returns one line for each frame of a capture file.
func tshark(ctx context.Context, file []byte) ([]string, error) {
	argv := []string{
		"-n", "-r", "-", "-o", "ip.check_checksum:TRUE", "-T", "fields",
		"-o", "vrrp.v3_checksum_as_in_v2:FALSE", // keepalived's checksum, which is not the default of newer versions
		"-E", "separator=/t", "-E", "occurrence=a", "-E", "aggregator=|",
	}
	for _, f := range tsharkFields {
		argv = append(argv, "-e", f)
	}
	cmd := exec.CommandContext(ctx, "tshark", argv...)
	cmd.Stdin, cmd.Env = bytes.NewReader(file), hostEnviron([]string{"HOME=" + os.TempDir()})
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("tshark: %w: %s", err, strings.TrimSpace(stderr.String()))
	}
	return strings.Split(strings.TrimRight(string(out), "\n"), "\n"), nil
}

// judge merges tshark's description of each frame with the recorded data.
func (p *Packets) judge(ctx context.Context) {
	file := pcapHeader()
	for _, q := range p.List {
		file = append(file, pcapRecord(q.Time, q.Raw)...)
	}
	lines := script.Must(tshark(ctx, file))
	if len(lines) != len(p.List) {
		script.Check(fmt.Errorf("tshark decoded %d of %d frames", len(lines), len(p.List)))
	}
	for i, line := range lines {
		q, err := parsePacket(line)
		script.Checkf(err, "frame %d", i+1)
		q.Host, q.Iface, q.Raw = p.List[i].Host, p.List[i].Iface, p.List[i].Raw
		p.List[i] = q
	}
}

// expertWarning is tshark's lowest severity above a note.
const expertWarning = 0x00600000

func parsePacket(line string) (Packet, error) {
	values := strings.Split(line, "\t")
	if len(values) != len(tsharkFields) {
		return Packet{}, fmt.Errorf("tshark printed %d of %d fields", len(values), len(tsharkFields))
	}
	field := make(map[string]string, len(values))
	for i, v := range values {
		field[tsharkFields[i]] = v
	}
	first := func(names ...string) string {
		for _, n := range names {
			if v, _, _ := strings.Cut(field[n], "|"); v != "" {
				return v
			}
		}
		return ""
	}
	number := func(names ...string) int {
		n, _ := strconv.ParseInt(first(names...), 0, 64)
		return int(n)
	}
	seconds, err := strconv.ParseFloat(first("frame.time_epoch"), 64)
	if err != nil {
		return Packet{}, fmt.Errorf("time: %w", err)
	}
	p := Packet{
		Time: time.Unix(0, int64(seconds*1e9)), Protocol: first("frame.protocols"),
		TTL: number("ip.ttl", "ipv6.hlim"), TOS: number("ip.dsfield"),
		Version: number("vrrp.version"), VRID: number("vrrp.virt_rtr_id"), Priority: number("vrrp.prio"),
		Auth: number("vrrp.auth_type"), Checksum: -1,
		Interval: time.Duration(number("vrrp.adver_int")) * time.Second,
	}
	p.Src, _ = netip.ParseAddr(first("ip.src", "ipv6.src"))
	p.Dst, _ = netip.ParseAddr(first("ip.dst", "ipv6.dst"))
	if first("vrrp.short_adver_int") != "" {
		p.Interval = time.Duration(number("vrrp.short_adver_int")) * 10 * time.Millisecond
	}
	if first("vrrp.checksum.status") != "" {
		p.Checksum = number("vrrp.checksum.status")
	}
	messages := strings.Split(field["_ws.expert.message"], "|")
	for i, s := range strings.Split(field["_ws.expert.severity"], "|") {
		if severity, _ := strconv.ParseInt(s, 0, 64); severity >= expertWarning && i < len(messages) {
			p.Expert = append(p.Expert, messages[i])
		}
	}
	if first("ip.checksum.status") == "0" {
		p.Expert = append(p.Expert, "bad IP header checksum")
	}
	if field["_ws.malformed"] != "" {
		p.Expert = append(p.Expert, "malformed packet")
	}
	return p, nil
}

// VRRP returns the packets that tshark decodes as VRRP.
func (p *Packets) VRRP() []Packet {
	return slices.DeleteFunc(slices.Clone(p.List), func(q Packet) bool { return q.Version == 0 })
}

// Complaints lists the defects of the packets: a bad or missing VRRP checksum, a TTL other than
// 255, and tshark's warnings.
func (p *Packets) Complaints() []string {
	var list []string
	if p.Dropped > 0 {
		list = append(list, fmt.Sprintf("%d frames were not captured", p.Dropped))
	}
	for i, q := range p.List {
		complain := func(format string, args ...any) {
			list = append(list, fmt.Sprintf("packet %d, %s from %s (%s): ", i+1, q.Protocol, q.Host, q.Src)+fmt.Sprintf(format, args...))
		}
		if q.Version != 0 && q.Checksum != 1 {
			complain("VRRP checksum status %d", q.Checksum)
		}
		if q.Version != 0 && q.TTL != 255 {
			complain("TTL %d", q.TTL)
		}
		for _, e := range q.Expert {
			complain("%s", e)
		}
	}
	return list
}

// The capture file has the classic pcap format with nanosecond timestamps, native byte order and
// link type Ethernet.
const (
	pcapMagic    = 0xa1b23c4d
	pcapEthernet = 1
)

func pcapHeader() []byte { return words(pcapMagic, 2|4<<16, 0, 0, maxFrame, pcapEthernet) }

func pcapRecord(at time.Time, frame []byte) []byte {
	size := int64(len(frame))
	return append(words(at.Unix(), int64(at.Nanosecond()), size, size), frame...)
}

func words(values ...int64) (b []byte) {
	for _, v := range values {
		b = binary.NativeEndian.AppendUint32(b, uint32(v))
	}
	return b
}
