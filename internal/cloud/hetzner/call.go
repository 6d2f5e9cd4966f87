package hetzner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"strconv"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/outbound"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/cloudoptions"
)

const maxAnswer = 1 << 20 // enough for a page of floating IPs

// call makes one API call, without retries, and decodes the response into reply.
func (p *Provider) call(ctx context.Context, name, method, path string, body, reply any) error {
	text, err := outbound.Secret(p.file)
	if err != nil {
		return &provider.Error{Kind: provider.Expired, Call: name, Words: "no token: " + err.Error(), Err: err}
	}
	token, err := cloudoptions.ParseToken(p.file, text)
	if err != nil {
		return &provider.Error{Kind: provider.Expired, Call: name, Err: err}
	}
	r := outbound.Request{Method: method, URL: p.endpoint + path, Header: http.Header{"Authorization": {"Bearer " + token}}, Changes: method != http.MethodGet, Limit: maxAnswer}
	if body != nil {
		r.Header.Set("Content-Type", "application/json")
		if r.Body, err = json.Marshal(body); err != nil {
			return &provider.Error{Kind: provider.Refused, Call: name, Err: err}
		}
	}
	answer, err := p.api.Do(ctx, r)
	if err != nil {
		e := *provider.As(err, r.Changes)
		e.Call = name
		return &e
	}
	if answer.Status/100 != 2 {
		e := refusal(answer, r.Changes, token)
		e.Call = name
		if e.Kind == provider.Denied {
			p.denied.Store(&token)
		}
		return e
	}
	if err := json.Unmarshal(answer.Body, reply); err != nil {
		return &provider.Error{Kind: provider.Unclear(r.Changes), Call: name, Words: "unexpected response: " + outbound.Words(err.Error(), token)}
	}
	return nil
}

// errAssigned is the API's error for an address that is already at the target.
var errAssigned = errors.New("it is already assigned")

func refusal(answer *outbound.Answer, changes bool, token string) *provider.Error {
	var reply struct {
		Error struct {
			Code    string `json:"code"`
			Message string `json:"message"`
		} `json:"error"`
	}
	if err := json.Unmarshal(answer.Body, &reply); err != nil || reply.Error.Code == "" {
		// Not an API error, but perhaps the page of a proxy.
		reply.Error.Code, reply.Error.Message = strconv.Itoa(answer.Status), "HTTP status "+http.StatusText(answer.Status)
	}
	e := &provider.Error{Kind: provider.Refused, Words: outbound.Words(reply.Error.Message+" ("+reply.Error.Code+")", token)}
	switch code := reply.Error.Code; {
	case code == "rate_limit_exceeded" || answer.Status == http.StatusTooManyRequests:
		e.Kind, e.Pause = provider.Throttled, rest(answer.Header, time.Now())
	case code == "locked" || code == "conflict" || code == "maintenance" || answer.Status == http.StatusLocked:
		e.Kind = provider.Busy
	case code == "unauthorized" || answer.Status == http.StatusUnauthorized:
		e.Kind, e.Words = provider.Expired, e.Words+"; the API rejects this token, which may have been revoked"
	case code == "token_readonly" || code == "forbidden" || answer.Status == http.StatusForbidden:
		e.Kind, e.Right = provider.Denied, "to read and write"
	case code == "floating_ip_assigned":
		e.Err = errAssigned
	case code == "not_found" || answer.Status == http.StatusNotFound:
		e.Kind = provider.Misplaced
	case answer.Status >= 500 || answer.Status < 400:
		e.Kind, e.IsServerError = provider.Unclear(changes), answer.Status >= 500
	}
	return e
}

// rest returns the time until the rate limit allows one more request. The quota refills steadily
// until the time in RateLimit-Reset.
func rest(header http.Header, now time.Time) time.Duration {
	number := func(name string) int64 {
		n, err := strconv.ParseInt(header.Get(name), 10, 64)
		if err != nil {
			return 0
		}
		return n
	}
	missing := number("RateLimit-Limit") - number("RateLimit-Remaining")
	left := time.Duration(min(max(number("RateLimit-Reset")-now.Unix(), 0), 24*3600)) * time.Second
	if missing <= 0 || left == 0 {
		return time.Second
	}
	return max(left/time.Duration(missing), time.Second)
}

type action struct {
	ID     int64  `json:"id"`
	Status string `json:"status"`
	Error  *struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	} `json:"error"`
}

func (a *action) running() bool { return a.Status == "running" }

func (a *action) failure(call string) error {
	if a.Status != "error" {
		return nil
	}
	words := "it has failed"
	if a.Error != nil {
		words = fmt.Sprintf("%s (%s)", a.Error.Message, a.Error.Code)
	}
	return &provider.Error{Kind: provider.Refused, Call: call, Words: outbound.Words(words)}
}

func (p *Provider) getAction(ctx context.Context, id int64) (*action, error) {
	var reply struct {
		Action action `json:"action"`
	}
	err := p.call(ctx, "action", http.MethodGet, "/actions/"+strconv.FormatInt(id, 10), nil, &reply)
	return &reply.Action, err
}

// floating is a floating IP, which is an IPv4 address or an IPv6 network.
type floating struct {
	id int64
	ip netip.Prefix
	at provider.Target
}

func (f *floating) UnmarshalJSON(text []byte) error {
	var reply struct {
		ID     int64  `json:"id"`
		IP     string `json:"ip"`
		Server *int64 `json:"server"`
	}
	if err := json.Unmarshal(text, &reply); err != nil {
		return err
	}
	f.id = reply.ID
	if reply.Server != nil {
		f.at = provider.Target(strconv.FormatInt(*reply.Server, 10))
	}
	if one, err := netip.ParseAddr(reply.IP); err == nil {
		f.ip = netip.PrefixFrom(one, one.BitLen())
		return nil
	}
	var err error
	f.ip, err = netip.ParsePrefix(reply.IP)
	return err
}

const (
	perPage  = 50 // the maximum
	maxPages = 40
)

type meta struct {
	Pagination struct {
		Next int `json:"next_page"`
	} `json:"pagination"`
}

func (p *Provider) list(ctx context.Context) ([]floating, error) {
	const name = "list of floating IPs"
	var all []floating
	for page := 1; page <= maxPages; {
		var reply struct {
			IPs  []floating `json:"floating_ips"`
			Meta meta       `json:"meta"`
		}
		if err := p.call(ctx, name, http.MethodGet, fmt.Sprintf("/floating_ips?per_page=%d&page=%d", perPage, page), nil, &reply); err != nil {
			return nil, err
		}
		all = append(all, reply.IPs...)
		if reply.Meta.Pagination.Next <= page {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.ips = all
			return all, nil
		}
		page = reply.Meta.Pagination.Next
	}
	return nil, &provider.Error{Kind: provider.Refused, Call: name, Words: fmt.Sprintf("this project has more than %d", perPage*maxPages)}
}

func find(ips []floating, a netip.Addr) (floating, error) {
	for _, ip := range ips {
		if ip.ip.Contains(a) {
			return ip, nil
		}
	}
	return floating{}, &provider.Error{Kind: provider.Misplaced, Words: a.String() + " is not a floating IP of the token's project"}
}

// Read returns which servers have the addresses.
func (p *Provider) Read(ctx context.Context, addresses []netip.Addr) (places []provider.Place, err error) {
	floating, aliases := p.split(addresses)
	if len(aliases) > 0 {
		if places, err = p.readAliases(ctx, aliases); err != nil || len(floating) == 0 {
			return places, err
		}
	}
	more, err := p.readFloating(ctx, floating)
	if err != nil {
		return nil, err
	}
	return append(places, more...), nil
}

// readFloating is Read for floating IPs. One that is moving is unknown.
func (p *Provider) readFloating(ctx context.Context, addresses []netip.Addr) ([]provider.Place, error) {
	if err := p.settle(ctx); err != nil {
		return nil, err
	}
	ips, err := p.list(ctx)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	places := make([]provider.Place, 0, len(addresses))
	for _, a := range addresses {
		ip, err := find(ips, a)
		if err != nil {
			return nil, err
		}
		place := provider.Place{Address: a, At: ip.at, Known: true}
		if _, moving := p.actions[ip.id]; moving {
			place = provider.Place{Address: a}
		}
		places = append(places, place)
	}
	return p.done.Over(places), nil
}

// settle polls the actions that were still running when their Move returned. A failed one is
// reported once, and the next Read finds its address.
func (p *Provider) settle(ctx context.Context) (failed error) {
	p.mu.Lock()
	pending := maps.Clone(p.actions)
	p.mu.Unlock()
	for ip, id := range pending {
		a, err := p.getAction(ctx, id)
		if err != nil && provider.As(err, false).Kind != provider.Misplaced {
			return err
		}
		if err == nil && a.running() {
			continue
		}
		if err == nil && failed == nil {
			if failed = a.failure(assign); failed != nil {
				e := *provider.As(failed, true)
				e.Undone, failed = true, &e
			}
		}
		p.mu.Lock()
		if p.actions[ip] == id {
			delete(p.actions, ip)
		}
		p.mu.Unlock()
	}
	return failed
}
