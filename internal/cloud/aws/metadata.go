package aws

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/outbound"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

const (
	sessionTime  = 6 * time.Hour // the maximum
	sessionSpare = 5 * time.Minute
	maxMetadata  = 64 << 10
)

// metadata is a client of the instance metadata service, version 2.
type metadata struct {
	url        string
	hardware   net.HardwareAddr
	substitute net.HardwareAddr // see provider.Settings
	client     *outbound.Client

	mu      sync.Mutex
	session string
	until   time.Duration // time since boot
}

var errNone = errors.New("not found")

func (m *metadata) get(ctx context.Context, path string) (string, error) {
	for tries := 0; ; tries++ {
		session, err := m.open(ctx)
		if err != nil {
			return "", err
		}
		answer, err := m.client.Do(ctx, outbound.Request{
			Method: http.MethodGet, URL: m.url + "/latest/meta-data/" + path, Limit: maxMetadata,
			Header: http.Header{"X-Aws-Ec2-Metadata-Token": {session}},
		})
		switch {
		case err != nil:
			return "", m.failed(err)
		case answer.Status == http.StatusOK:
			return strings.TrimSpace(string(answer.Body)), nil
		case answer.Status == http.StatusNotFound:
			return "", errNone
		case answer.Status == http.StatusUnauthorized && tries == 0:
			m.mu.Lock()
			m.session = "" // it may come from a snapshot of the machine
			m.mu.Unlock()
		default:
			return "", m.refused(answer)
		}
	}
}

// open returns a valid session token.
func (m *metadata) open(ctx context.Context) (string, error) {
	m.mu.Lock()
	session, until := m.session, m.until
	m.mu.Unlock()
	now := clock.Now().Since
	if session != "" && now < until {
		return session, nil
	}
	answer, err := m.client.Do(ctx, outbound.Request{
		Method: http.MethodPut, URL: m.url + "/latest/api/token", Limit: maxMetadata,
		Header: http.Header{"X-Aws-Ec2-Metadata-Token-Ttl-Seconds": {"21600"}},
	})
	if err != nil {
		return "", m.failed(err)
	}
	if answer.Status != http.StatusOK {
		return "", m.refused(answer)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.session, m.until = string(answer.Body), now+sessionTime-sessionSpare
	return m.session, nil
}

func (m *metadata) failed(err error) error {
	e := *provider.As(err, false)
	e.Call = "instance metadata"
	e.Words += "; check that this is an EC2 instance with its metadata service enabled (a container needs a hop limit of 2)"
	return &e
}

func (m *metadata) refused(answer *outbound.Answer) error {
	words := "it responds with " + http.StatusText(answer.Status)
	if answer.Status == http.StatusForbidden {
		words += "; enable the metadata service of this instance"
	}
	if answer.IsOverloaded() {
		return &provider.Error{Kind: provider.Unreached, Call: "instance metadata", Words: words}
	}
	return &provider.Error{Kind: provider.Refused, Call: "instance metadata", Words: words}
}

func (m *metadata) identity(ctx context.Context) (*identity, error) {
	const folder = "network/interfaces/macs/"
	mac := m.hardware.String()
	all, err := m.get(ctx, folder)
	if err != nil && !errors.Is(err, errNone) {
		return nil, err
	}
	known := strings.Fields(strings.ReplaceAll(all, "/", ""))
	substitute := m.substitute != nil && !slices.Contains(known, mac)
	if substitute {
		mac = m.substitute.String()
	}
	if mac == "" && len(known) == 1 {
		mac = known[0]
	}
	self := &identity{hardware: mac, substitute: substitute}
	var domain, network string
	for path, to := range map[string]*string{
		"placement/region": &self.region, "services/domain": &domain,
		folder + mac + "/interface-id": &network, folder + mac + "/subnet-id": &self.subnet,
	} {
		*to, err = m.get(ctx, path)
		if errors.Is(err, errNone) {
			return nil, &provider.Error{Kind: provider.Misplaced, Call: "instance metadata", Words: "this instance has no " + path + "; its interfaces are " + outbound.Words(strings.Join(known, ", "))}
		}
		if err != nil {
			return nil, err
		}
	}
	self.network = provider.Target(network)
	self.endpoint = "https://ec2." + self.region + "." + domain
	return self, nil
}

// here returns the addresses that have reached the instance, which completes a move.
func (m *metadata) here(ctx context.Context, hardware string) (map[netip.Addr]bool, error) {
	all, err := listed(ctx, m, hardware, netip.ParseAddr, "local-ipv4s", "ipv6s")
	if err != nil {
		return nil, err
	}
	found := map[netip.Addr]bool{}
	for _, a := range all {
		found[a] = true
	}
	return found, nil
}

// listed reads and parses the named lists of an interface.
func listed[T any](ctx context.Context, m *metadata, hardware string, parse func(string) (T, error), names ...string) (found []T, err error) {
	for _, name := range names {
		text, err := m.get(ctx, "network/interfaces/macs/"+hardware+"/"+name)
		if err != nil && !errors.Is(err, errNone) {
			return nil, err
		}
		for word := range strings.FieldsSeq(text) {
			if x, err := parse(word); err == nil {
				found = append(found, x)
			}
		}
	}
	return found, nil
}

func (m *metadata) role(ctx context.Context) (keys, error) {
	const folder = "iam/security-credentials/"
	name, err := m.get(ctx, folder)
	var text string
	if err == nil {
		name, _, _ = strings.Cut(name, "\n")
		text, err = m.get(ctx, folder+name)
	}
	if errors.Is(err, errNone) {
		return keys{}, &provider.Error{Kind: provider.Expired, Call: "instance metadata", Words: "this instance has no role; attach an instance profile, or name a file with credentials"}
	}
	if err != nil {
		return keys{}, err
	}
	return parseRole(text)
}

func parseRole(text string) (keys, error) {
	var reply struct {
		Code            string    `json:"Code"`
		Message         string    `json:"Message"`
		AccessKeyID     string    `json:"AccessKeyId"`
		SecretAccessKey string    `json:"SecretAccessKey"`
		Token           string    `json:"Token"`
		Expiration      time.Time `json:"Expiration"`
	}
	err := json.Unmarshal([]byte(text), &reply)
	if err != nil || reply.Code != "Success" || reply.AccessKeyID == "" || reply.SecretAccessKey == "" {
		// Do not quote an unexpected response, which may contain the secret.
		return keys{}, &provider.Error{Kind: provider.Expired, Call: "instance metadata", Words: "no credentials for the role of this instance: " + outbound.Words(reply.Code+" "+reply.Message, reply.SecretAccessKey, reply.Token)}
	}
	return keys{id: reply.AccessKeyID, secret: reply.SecretAccessKey, token: reply.Token, until: reply.Expiration}, nil
}
