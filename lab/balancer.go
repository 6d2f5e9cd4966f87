package lab

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"sync"
	"time"
)

// Probing holds the health probe settings of a load balancer.
type Probing struct {
	Port     uint16
	Interval time.Duration
	Timeout  time.Duration
	Counts   int // consecutive results that change a machine's state
	HTTP     bool
}

// ReadProbing reads the settings from a script that sets up an Azure or Google Cloud load balancer.
func ReadProbing(file string) (p Probing, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return p, err
	}
	setting := func(expr string, otherwise int) int {
		if m := regexp.MustCompile(expr).FindSubmatch(text); m != nil {
			otherwise, _ = strconv.Atoi(string(m[1])) // the pattern matched only digits
		}
		return otherwise
	}
	every := setting(`--(?:check-)?interval (\d+)`, 0)
	p = Probing{
		Port: uint16(setting(`--port (\d+)`, 0)), HTTP: regexp.MustCompile(`health-checks create http\b`).Match(text),
		Interval: time.Duration(every) * time.Second, Timeout: time.Duration(setting(`--timeout (\d+)`, every)) * time.Second,
		Counts: setting(`--(?:unhealthy|probe)-threshold (\d+)`, 1),
	}
	if p.Port == 0 || p.Interval == 0 {
		err = fmt.Errorf("%s does not set the health check's port and interval", file)
	}
	return p, err
}

// Balancer is a host that forwards the packets for an address, unchanged, to the first healthy
// machine. It drops them if no machine is healthy.
type Balancer struct {
	Host *Host

	probing  Probing
	vip      netip.Addr
	machines []netip.Addr
	stop     context.CancelFunc
	watches  sync.WaitGroup

	mu      sync.Mutex
	well    map[netip.Addr]bool
	to      netip.Addr
	changes []string
}

// Balance makes a host a balancer until Close.
func (h *Host) Balance(ctx context.Context, p Probing, vip netip.Addr, machines ...netip.Addr) (*Balancer, error) {
	b := &Balancer{Host: h, probing: p, vip: vip, machines: machines, well: map[netip.Addr]bool{}}
	if _, err := h.Run(ctx, "ip", "route", "replace", "blackhole", vip.String()+"/32"); err != nil {
		return nil, err
	}
	ctx, b.stop = context.WithCancel(context.WithoutCancel(ctx))
	for _, m := range machines {
		b.watches.Go(func() { b.watch(ctx, m) })
	}
	return b, nil
}

// Close stops the balancer's probes and waits for them to end.
func (b *Balancer) Close() {
	b.stop()
	b.watches.Wait()
}

// Changes returns the health changes that the balancer has seen so far.
func (b *Balancer) Changes() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]string(nil), b.changes...)
}

// To returns the machine that currently gets the packets, or the zero Addr if none does.
func (b *Balancer) To() netip.Addr {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.to
}

func (b *Balancer) watch(ctx context.Context, machine netip.Addr) {
	tick := time.NewTicker(b.probing.Interval)
	defer tick.Stop()
	for row, last := 0, false; ; {
		now := b.Probe(ctx, machine) == nil
		if ctx.Err() != nil {
			return
		}
		if now != last {
			row, last = 0, now
		}
		if row++; row == b.probing.Counts {
			b.found(ctx, machine, now)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// Probe probes a machine once, and returns nil if it is healthy.
func (b *Balancer) Probe(ctx context.Context, machine netip.Addr) error {
	ctx, cancel := context.WithTimeout(ctx, b.probing.Timeout)
	defer cancel()
	at := netip.AddrPortFrom(machine, b.probing.Port).String()
	if b.probing.HTTP {
		return b.Host.Get(ctx, "http://"+at+"/", io.Discard)
	}
	c, err := b.Host.DialContext(ctx, "tcp", at)
	if err == nil {
		err = c.Close()
	}
	return err
}

// found records a probe result, and routes the packets to the first healthy machine.
func (b *Balancer) found(ctx context.Context, machine netip.Addr, well bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.well[machine] = well
	b.changes = append(b.changes, fmt.Sprintf("%s well: %t", machine, well))
	to := netip.Addr{}
	for _, m := range b.machines {
		if !to.IsValid() && b.well[m] {
			to = m
		}
	}
	if to == b.to {
		return
	}
	route := []string{"ip", "route", "replace", "blackhole", b.vip.String() + "/32"}
	if to.IsValid() {
		route = []string{"ip", "route", "replace", b.vip.String() + "/32", "via", to.String()}
	}
	if _, err := b.Host.Run(ctx, route...); err != nil {
		b.changes = append(b.changes, err.Error())
		return
	}
	b.to = to
}

// Get fetches a URL from the host over a new connection. Any status but 200 is an error.
func (h *Host) Get(ctx context.Context, url string, page io.Writer) error {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: h.DialContext}}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	a, err := client.Do(r)
	if err != nil {
		return err
	}
	defer a.Body.Close()
	if a.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", url, a.Status)
	}
	_, err = io.Copy(page, a.Body)
	return err
}
