package outbound

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
)

// NewProxied is like New, but sends HTTPS requests through the proxy that HTTPS_PROXY and NO_PROXY
// select. It is for a provider's API, and never for its metadata service.
func NewProxied(moves func(netip.Addr) bool) *Client {
	c := New(moves)
	c.proxy = http.ProxyFromEnvironment
	return c
}

var defaultPorts = map[string]string{"http": "80", "https": "443"}

func hostPort(u *url.URL) string {
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPorts[u.Scheme]))
}

// proxyFor returns the proxy of a request, or nil for a direct connection.
func (c *Client) proxyFor(req *http.Request) (*url.URL, error) {
	if c.proxy == nil || req.URL.Scheme != "https" {
		return nil, nil
	}
	proxy, err := c.proxy(req)
	if err != nil || proxy == nil {
		return nil, err
	}
	if defaultPorts[proxy.Scheme] == "" {
		return nil, fmt.Errorf("HTTPS_PROXY has the scheme %q; only http and https are supported", proxy.Scheme)
	}
	// The dialer sees only the proxy's address.
	return proxy, guard(hostPort(req.URL))
}

// tunnel asks the proxy at the other end of the connection to connect it to address.
func (l *timedConn) tunnel(ctx context.Context, proxy *url.URL, address string) error {
	defer context.AfterFunc(ctx, l.cut)()
	if proxy.Scheme == "https" {
		l.stream = tlsClient(l, proxy.Hostname(), nil)
	}
	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{"User-Agent": {"keepmesh"}}}
	if user := proxy.User; user != nil {
		password, _ := user.Password()
		req.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := req.Write(l.stream); err != nil {
		return fmt.Errorf("proxy %s: %w", proxy.Host, err)
	}
	// The reader cannot buffer too much, because a TLS server waits for its client.
	res, err := http.ReadResponse(bufio.NewReader(io.LimitReader(l.stream, maxHeader)), req)
	if err != nil {
		return fmt.Errorf("proxy %s: %w", proxy.Host, err)
	}
	if res.StatusCode/100 != 2 {
		return fmt.Errorf("proxy %s refuses to connect to %s with status %s", proxy.Host, address, res.Status)
	}
	return nil
}
