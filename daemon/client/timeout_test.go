package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
)

const testQuery, testChange = 15 * time.Second, time.Hour

// hangingDaemon returns a client whose daemon sends the given beginning of a reply, and nothing more.
func hangingDaemon(beginning string) *Client {
	dial := func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go func() {
			_, _ = theirs.Read(make([]byte, 4096))
			if beginning != "" {
				_, _ = io.WriteString(theirs, beginning)
			}
			_, _ = io.Copy(io.Discard, theirs)
		}()
		return ours, nil
	}
	c := &Client{http: &http.Client{Transport: &http.Transport{DialContext: dial}}}
	return c.WithTimeouts(&Timeouts{Query: testQuery, Change: testChange})
}

func TestRequestsToAHungDaemonEnd(t *testing.T) {
	const header = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
	const callerLimit = 2 * testChange
	query := func(ctx context.Context, c *Client) error {
		_, err := c.Configs(ctx)
		return err
	}
	readEvents := func(follow bool) func(context.Context, *Client) error {
		return func(ctx context.Context, c *Client) error {
			ctx, cancel := context.WithTimeout(ctx, callerLimit)
			defer cancel()
			return c.Events(ctx, time.Time{}, follow, func(events.Event) error { return nil })
		}
	}
	for name, c := range map[string]struct {
		beginning string
		call      func(context.Context, *Client) error
		want      time.Duration
	}{
		"a query":            {"", query, testQuery},
		"half a reply":       {header, query, testQuery},
		"half of the events": {header, readEvents(false), testQuery},
		"no stream":          {"", readEvents(true), testQuery},
		"an idle stream":     {header, readEvents(true), callerLimit},
		"a change":           {"", func(ctx context.Context, c *Client) error { return c.Init(ctx) }, testChange},
		"three queries": {"", func(ctx context.Context, c *Client) error {
			return errors.Join(query(ctx, c), query(ctx, c), query(ctx, c))
		}, testQuery},
		"a later query": {"", func(ctx context.Context, c *Client) error {
			_ = query(ctx, c)
			time.Sleep(time.Minute)
			return query(ctx, c)
		}, 2*testQuery + time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := c.call(t.Context(), hangingDaemon(c.beginning))
			isTimeout := errors.Is(err, ErrNoReply) && errors.Is(err, context.DeadlineExceeded)
			if took := time.Since(began); took != c.want || isTimeout != (c.want != callerLimit) {
				t.Errorf("%s: ended after %s with %v, want %s", name, took, err, c.want)
			}
		})
	}
}
