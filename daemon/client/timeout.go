package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// Timeouts limit the wait for a daemon that does not reply. Several clients may share them. Queries that
// follow an unanswered one count its time too, so a command gives up once and not for each of its queries.
type Timeouts struct {
	// Query limits the wait for the reply to a GET request, and for more of it unless it follows events.
	Query time.Duration
	// Change limits the wait for the reply to any other request whose context has no deadline.
	Change time.Duration

	mu          sync.Mutex
	silentSince time.Time // when the first of the unanswered queries began; zero after a reply
}

// WithTimeouts returns a client whose requests fail with ErrNoReply and context.DeadlineExceeded after t.
func (c *Client) WithTimeouts(t *Timeouts) *Client {
	out := *c
	out.http = &http.Client{Transport: &limitedTransport{c.http.Transport, t}}
	return &out
}

// queryPause is how long queries fail at once after a timeout. A caller that polls then gets the full time again.
const queryPause = 2 * time.Second

// beginQuery returns the time that is left for a query.
func (t *Timeouts) beginQuery() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.silentSince) > t.Query+queryPause {
		t.silentSince = time.Now()
	}
	return t.Query - time.Since(t.silentSince)
}

func (t *Timeouts) endSilence() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.silentSince = time.Time{}
}

// timeoutError is the limit that has expired.
type timeoutError time.Duration

func (e timeoutError) Error() string { return fmt.Sprintf("timed out after %s", time.Duration(e)) }
func (timeoutError) Unwrap() error   { return context.DeadlineExceeded }

type limitedTransport struct {
	next     http.RoundTripper
	timeouts *Timeouts
}

func (t *limitedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	isQuery := r.Method == http.MethodGet
	if _, hasDeadline := r.Context().Deadline(); hasDeadline && !isQuery {
		return t.next.RoundTrip(r)
	}
	limit, left := t.timeouts.Change, t.timeouts.Change
	if isQuery {
		limit, left = t.timeouts.Query, t.timeouts.beginQuery()
	}
	if left <= 0 {
		return nil, timeoutError(limit)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	timer := time.AfterFunc(left, func() { cancel(timeoutError(limit)) })
	res, err := t.next.RoundTrip(r.WithContext(ctx))
	timer.Stop()
	if ctx.Err() == nil {
		t.timeouts.endSilence()
	}
	if err != nil {
		cancel(nil)
		return nil, err
	}
	body := &limitedBody{ReadCloser: res.Body, ctx: ctx, cancel: cancel}
	if isQuery && !r.URL.Query().Has("follow") {
		body.timer, body.limit = timer, limit
	}
	res.Body = body
	return res, nil
}

// limitedBody fails if a single Read takes too long. The time that its reader spends does not count.
type limitedBody struct {
	io.ReadCloser
	ctx    context.Context // of the request
	cancel context.CancelCauseFunc
	timer  *time.Timer // cancels the request; nil for a stream that may be idle
	limit  time.Duration
}

func (b *limitedBody) Read(p []byte) (int, error) {
	if b.timer != nil {
		b.timer.Reset(b.limit)
		defer b.timer.Stop()
	}
	n, err := b.ReadCloser.Read(p)
	// The transport may report only that it has closed the connection.
	if cause := context.Cause(b.ctx); err != nil && !errors.Is(err, io.EOF) && errors.Is(cause, context.DeadlineExceeded) {
		err = noReplyError{fmt.Errorf("the daemon's reply is incomplete: %w", cause)}
	}
	return n, err
}

func (b *limitedBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}
