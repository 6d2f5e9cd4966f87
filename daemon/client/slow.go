package client

import (
	"context"
	"net/http"
	"time"
)

// OnSlowReply returns a client that calls notify for each request whose reply has not begun after the
// delay. The request goes on meanwhile. The context of notify ends when the wait does.
func (c *Client) OnSlowReply(delay time.Duration, notify func(context.Context)) *Client {
	out := *c
	out.http = &http.Client{Transport: &watchedTransport{c.http.Transport, delay, notify}}
	return &out
}

type watchedTransport struct {
	next   http.RoundTripper
	delay  time.Duration
	notify func(context.Context)
}

func (t *watchedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	waiting, cancel := context.WithCancel(r.Context())
	defer cancel()
	timer := time.AfterFunc(t.delay, func() { t.notify(waiting) })
	defer timer.Stop()
	return t.next.RoundTrip(r)
}
