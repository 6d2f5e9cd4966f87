package host

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/keepmesh/keepmesh/daemon/client"
)

// NewRequest builds a request to a node's API: a POST with a JSON body, or a GET if body is nil.
func NewRequest(ctx context.Context, addr, path string, body any) (*http.Request, error) {
	if body == nil {
		return http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+path, nil)
	}
	encoded, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	return http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+path, bytes.NewReader(encoded))
}

// Get fetches a JSON document from another node.
func Get[T any](ctx context.Context, t http.RoundTripper, addr, path string) (out T, err error) {
	err = Do(ctx, t, addr, path, nil, &out)
	return out, err
}

// ErrUnknownRoute means that the other node's release lacks the route.
var ErrUnknownRoute = errors.New("runs an older keepmesh that does not know this command; upgrade it")

// Refusal is another node's reply with a status other than 200.
type Refusal struct {
	Code   int
	Reason string
}

// Error implements error.
func (r *Refusal) Error() string { return r.Reason }

// Do sends a request to another node, a POST if body is not nil, and decodes the JSON response. If
// response is nil, only the status code is checked. The transport tries all of the node's addresses.
//
// The node gets a POST at most once, as the steps of a key rotation and a recovery require.
func Do(ctx context.Context, t http.RoundTripper, addr, path string, body, response any) error {
	req, err := NewRequest(ctx, addr, path, body)
	if err != nil {
		return err
	}
	err = send(t, req, response)
	if errors.Is(err, ErrUnknownRoute) {
		return fmt.Errorf("%s %w", addr, err)
	}
	return err
}

// DoIdempotent is Do for a request that may arrive twice. It is retried if a kept connection leads to a
// host that has restarted. The caller adds the node's name to ErrUnknownRoute.
func DoIdempotent(ctx context.Context, t http.RoundTripper, addr, path string, body, response any) error {
	req, err := NewRequest(ctx, addr, path, body)
	if err != nil {
		return err
	}
	req.Header["Idempotency-Key"] = []string{} // net/http does not send an empty header
	return send(t, req, response)
}

func send(t http.RoundTripper, req *http.Request, response any) error {
	res, err := (&http.Client{Transport: t}).Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	return ReadResponse(res.StatusCode, res.Body, response)
}

// ReadResponse decodes a node's response. It returns ErrUnknownRoute or a *Refusal unless code is 200.
func ReadResponse(code int, body io.Reader, response any) error {
	if code == http.StatusOK && response == nil {
		return nil
	}
	if code == http.StatusOK {
		return ReadJSON(body, response)
	}
	var f client.Failure
	isJSON := json.NewDecoder(body).Decode(&f) == nil
	if !isJSON && (code == http.StatusNotFound || code == http.StatusMethodNotAllowed) {
		return ErrUnknownRoute
	}
	return &Refusal{Code: code, Reason: cmp.Or(f.Error, fmt.Sprintf("the reply is %d %s", code, http.StatusText(code)))}
}

// StripURL removes the request's URL from an error of net/http.
func StripURL(err error) error {
	if asked, ok := errors.AsType[*url.Error](err); ok {
		return asked.Err
	}
	return err
}

// ReadJSON decodes a response body and drains it, so that its connection can be reused.
func ReadJSON(body io.Reader, v any) error {
	err := json.NewDecoder(body).Decode(v)
	_, _ = io.Copy(io.Discard, body)
	return err
}
