// Package hetzner moves floating IPs and alias IPs between the servers of a Hetzner Cloud project.
// One call assigns a floating IP regardless of its holder, and starts an action that can be polled.
package hetzner

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/outbound"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/backoff"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/cloudoptions"
)

// Provider is this server's client for the API of a project.
type Provider struct {
	endpoint, metadata, file string
	api, local               *outbound.Client
	network                  int64         // the private network of the alias IPs; 0 if there are none
	editing                  chan struct{} // held while lists of aliases are changed

	self   atomic.Pointer[provider.Target]
	denied atomic.Pointer[string] // the last token that lacked a permission
	done   provider.Done

	mu      sync.Mutex
	ips     []floating      // from the last list call
	actions map[int64]int64 // unfinished actions, by floating IP
}

// New validates the options: network ID, token FILE, endpoint URL and metadata URL.
func New(s provider.Settings) (provider.Provider, error) {
	options, err := outbound.Options(cloudoptions.Hetzner, s.Options)
	if err != nil {
		return nil, err
	}
	return &Provider{
		endpoint: cmp.Or(options.Endpoint, "https://api.hetzner.cloud/v1"), metadata: options.Metadata, file: options.SecretFile, network: options.Network,
		api: outbound.NewProxied(s.Moves), local: outbound.New(s.Moves), actions: map[int64]int64{}, editing: make(chan struct{}, 1),
	}, nil
}

// Self returns this server's ID from the metadata service, and caches it.
func (p *Provider) Self(ctx context.Context) (provider.Target, error) {
	if self := p.self.Load(); self != nil {
		return *self, nil
	}
	answer, err := p.local.Do(ctx, outbound.Request{Method: http.MethodGet, URL: p.metadata + "/hetzner/v1/metadata/instance-id", Limit: 100})
	if err != nil {
		e := *provider.As(err, false)
		e.Call = "server metadata"
		e.Words += "; check that this is a Hetzner Cloud server"
		return "", &e
	}
	if answer.IsOverloaded() {
		return "", &provider.Error{Kind: provider.Unreached, Call: "server metadata", Words: "it responds with " + http.StatusText(answer.Status)}
	}
	text := strings.TrimSpace(string(answer.Body))
	if _, err := strconv.ParseInt(text, 10, 64); answer.Status != http.StatusOK || err != nil {
		return "", &provider.Error{Kind: provider.Misplaced, Call: "server metadata", Words: "it does not return a server ID but " + outbound.Words(text)}
	}
	self := provider.Target(text)
	p.self.Store(&self)
	return self, nil
}

// Ready lists the floating IPs, which caches their IDs, validates the token and leaves a connection
// open for a Move.
func (p *Provider) Ready(ctx context.Context) error {
	if _, err := p.Self(ctx); err != nil {
		return err
	}
	_, err := p.list(ctx)
	return err
}

// Check implements provider.Checker.
func (p *Provider) Check(ctx context.Context, addresses []netip.Addr) error {
	floating, aliases := p.split(addresses)
	p.mu.Lock()
	ips := p.ips
	p.mu.Unlock()
	for _, a := range floating {
		if _, err := find(ips, a); err != nil {
			return err
		}
	}
	if len(aliases) == 0 {
		return nil
	}
	self, err := p.Self(ctx)
	if err != nil {
		return err
	}
	servers, err := p.attachments(ctx)
	if err != nil {
		return err
	}
	return p.usable(servers, aliases, self)
}

// Granted implements provider.Granter. A token's permissions never change, so it needs a new token.
func (p *Provider) Granted(context.Context, *provider.Error) bool {
	text, err := outbound.Secret(p.file)
	denied := p.denied.Load()
	return err == nil && denied != nil && strings.TrimSpace(text) != *denied
}

// Probe checks the token, and that the addresses belong to the project. It changes nothing.
func (p *Provider) Probe(ctx context.Context, addresses []netip.Addr) []provider.Finding {
	if err := p.Ready(ctx); err != nil {
		return []provider.Finding{{Subject: "token", State: provider.Bad, Words: err.Error()}}
	}
	found := []provider.Finding{
		{Subject: "token", Words: "the API accepts it"},
		{Subject: "right to write", State: provider.Untestable, Words: "only a real move shows whether the token has write permission"},
	}
	p.mu.Lock()
	ips := p.ips
	p.mu.Unlock()
	floating, aliases := p.split(addresses)
	if err := p.Check(ctx, aliases); err != nil {
		found = append(found, provider.Finding{State: provider.Bad, Words: err.Error()})
	}
	for _, a := range floating {
		f := provider.Finding{Subject: a.String()}
		if ip, err := find(ips, a); err != nil {
			f.State, f.Words = provider.Bad, err.Error()
		} else if f.Words = "it is unassigned"; ip.at != "" {
			f.Words = "server " + string(ip.at) + " has it"
		}
		found = append(found, f)
	}
	return found
}

const (
	assign = "assign"
	// The pause between two polls of an action grows from minPoll to maxPoll, which bounds how
	// late a planned move notices the switch.
	minPoll = 200 * time.Millisecond
	maxPoll = 500 * time.Millisecond
)

// Move assigns the addresses to a server.
func (p *Provider) Move(ctx context.Context, addresses []netip.Addr, to provider.Target) error {
	server, err := strconv.ParseInt(string(to), 10, 64)
	if err != nil {
		return &provider.Error{Kind: provider.Misplaced, Call: assign, Words: "a server ID is a number, not " + string(to)}
	}
	floating, aliases := p.split(addresses)
	var results []error
	if len(floating) > 0 {
		results = append(results, p.moveFloating(ctx, floating, to, server))
	}
	if len(aliases) > 0 {
		results = append(results, p.moveAliases(ctx, aliases, to))
	}
	return provider.Join(results...)
}

// Timing implements provider.Timed. Each move is an action, whose failure is reported.
func (p *Provider) Timing() provider.Timing { return provider.Timing{Confirms: true} }

// moveFloating assigns floating IPs with one call each, in parallel. It waits for the actions until
// ctx ends, because only they report a failure. An unknown address does not hold up the others.
func (p *Provider) moveFloating(ctx context.Context, addresses []netip.Addr, to provider.Target, server int64) error {
	ids, err := p.numbers(ctx, addresses)
	var ended []error
	if err != nil {
		ended = append(ended, err)
	}
	p.done.Moving(addresses)
	results := make(chan error, len(ids))
	for id := range ids {
		go func() { results <- p.move(ctx, id, server) }()
	}
	for range ids {
		ended = append(ended, <-results)
	}
	err = provider.Join(ended...)
	if self := p.self.Load(); self != nil && *self == to {
		return err // another node may take it before the next Read
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, a := range addresses {
		if ip, unknown := find(p.ips, a); err == nil && unknown == nil && p.actions[ip.id] == 0 {
			p.done.Record(a, to)
		}
	}
	return err
}

// numbers returns the IDs of the floating IPs. It queries the API only for an address that is not
// cached.
func (p *Provider) numbers(ctx context.Context, addresses []netip.Addr) (map[int64]bool, error) {
	p.mu.Lock()
	ips := p.ips
	p.mu.Unlock()
	for fresh := false; ; fresh = true {
		ids := map[int64]bool{}
		var missing error
		for _, a := range addresses {
			ip, err := find(ips, a)
			if err != nil {
				missing = err
				continue
			}
			ids[ip.id] = true
		}
		if missing == nil || fresh {
			return ids, missing
		}
		var err error
		if ips, err = p.list(ctx); err != nil {
			return nil, err
		}
	}
}

func (p *Provider) move(ctx context.Context, id, server int64) error {
	var reply struct {
		Action action `json:"action"`
	}
	path := "/floating_ips/" + strconv.FormatInt(id, 10) + "/actions/assign"
	if err := p.call(ctx, assign, http.MethodPost, path, map[string]int64{"server": server}, &reply); err != nil {
		if errors.Is(err, errAssigned) && p.has(ctx, server, id) {
			return nil
		}
		return err
	}
	a := p.await(ctx, &reply.Action)
	if a.running() { // the API has accepted the move, and Read polls its result
		p.mu.Lock()
		defer p.mu.Unlock()
		p.actions[id] = a.ID
	}
	return a.failure(assign)
}

// await polls an action until it ends, ctx ends or a poll fails, and returns its last state.
func (p *Provider) await(ctx context.Context, a *action) *action {
	for pause := minPoll; a.running() && clock.Wait(ctx, pause); pause = backoff.Double(pause, maxPoll) {
		next, err := p.getAction(ctx, a.ID)
		if err != nil {
			break
		}
		a = next
	}
	return a
}

func (p *Provider) has(ctx context.Context, server, id int64) bool {
	ips, err := p.list(ctx)
	return err == nil && slices.ContainsFunc(ips, func(ip floating) bool {
		return ip.id == id && ip.at == provider.Target(strconv.FormatInt(server, 10))
	})
}
