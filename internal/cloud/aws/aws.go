// Package aws moves traffic between EC2 network interfaces: secondary private addresses within a
// subnet, and routes or an Elastic IP across availability zones.
//
// Secondary IPv4 addresses move in one atomic call. IPv6 has no such call: an address is unassigned and then
// assigned, and is returned to its holder if that fails.
package aws

import (
	"cmp"
	"context"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/outbound"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/cloudoptions"
)

// Provider is the EC2 client for one interface of this machine.
type Provider struct {
	endpoint string // empty for the region's endpoint
	file     string // credentials file; empty for the instance's role
	metadata *metadata
	api      *outbound.Client

	tables       []string       // the route tables; empty if addresses are assigned to the interface
	destinations []netip.Prefix // of the routes that are not for a single address
	eip          netip.Addr     // the Elastic IP for the primary address, if any

	// Caches; nil until they are known.
	self       atomic.Pointer[identity]
	card       atomic.Pointer[card] // this interface at the last Ready
	slots      atomic.Pointer[slots]
	allocation atomic.Pointer[string] // the ID of eip
	fullAt     atomic.Int64           // a number of IPv4 addresses that EC2 has refused as too many
	permitted  sync.Map               // the route tables and the Elastic IP whose dry run has passed
	done       provider.Done

	mu    sync.Mutex
	keys  keys
	skew  time.Duration // AWS's clock minus this machine's
	role  roleDoubt
	seen  map[netip.Addr]provider.Target
	moved map[netip.Addr]move
	had   map[netip.Addr]bool      // what the metadata listed before the last move to another node
	taken map[netip.Addr]time.Time // when a route or the Elastic IP was moved here
	// partial has the routes that a failed move has replaced, until a move of their address succeeds.
	partial map[routeKey]move
}

type identity struct {
	region, endpoint string
	network          provider.Target // the interface
	subnet, hardware string
	substitute       bool // EC2 does not know the wanted interface, so this is the instance's
}

// New validates the options: route TABLES, destination PREFIXES, eip ADDRESS, credentials FILE,
// endpoint URL and metadata URL.
func New(s provider.Settings) (provider.Provider, error) {
	options, err := outbound.Options(cloudoptions.AWS, s.Options)
	if err != nil {
		return nil, err
	}
	return &Provider{
		endpoint: options.Endpoint, file: options.SecretFile, api: outbound.NewProxied(s.Moves),
		metadata: &metadata{url: options.Metadata, hardware: s.Hardware, substitute: s.Substitute, client: outbound.New(s.Moves)},
		tables:   options.RouteTables, destinations: options.Destinations, eip: options.ElasticIP,
		seen: map[netip.Addr]provider.Target{}, moved: map[netip.Addr]move{}, had: map[netip.Addr]bool{},
		taken: map[netip.Addr]time.Time{}, partial: map[routeKey]move{},
	}, nil
}

// Self returns the ID of the network interface that has the MAC address of the settings.
func (p *Provider) Self(ctx context.Context) (provider.Target, error) {
	self, err := p.identity(ctx)
	if err != nil {
		return "", err
	}
	return self.network, nil
}

func (p *Provider) identity(ctx context.Context) (*identity, error) {
	if self := p.self.Load(); self != nil {
		return self, nil
	}
	self, err := p.metadata.identity(ctx)
	if err != nil {
		return nil, err
	}
	self.endpoint = cmp.Or(p.endpoint, self.endpoint)
	p.self.Store(self)
	return self, nil
}

// signing returns the credentials and the clock skew for a signature.
func (p *Provider) signing() (keys, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.keys, p.skew
}

// Ready describes this interface, which validates the credentials and leaves a connection open for
// a Move.
func (p *Provider) Ready(ctx context.Context) error {
	self, err := p.identity(ctx)
	if err != nil {
		return err
	}
	if err := p.login(ctx); err != nil {
		return err
	}
	_, skew := p.signing()
	cards, err := p.describe(ctx, self, "network-interface-id", string(self.network))
	if _, now := p.signing(); err != nil && now != skew {
		// retry with the clock skew that was just learnt
		cards, err = p.describe(ctx, self, "network-interface-id", string(self.network))
	}
	if len(cards) == 1 {
		p.card.Store(&cards[0])
	}
	return err
}
