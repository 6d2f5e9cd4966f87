// Command client asks a keepmesh by its API, through a client that a public generator has
// made of openapi.json: a pattern for programs of your own, and the proof that the
// description is enough for one. It takes a lock, pushes a configuration, drains a real
// server and moves an address.
//
//	go generate && go run . http://10.0.0.11:7980 TOKEN keepalived.conf VI_1 10.0.1.5:80
package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"
	"unicode/utf8"
)

//go:generate go tool oapi-codegen -generate types,client -package main -o api.gen.go ../../internal/api/web/openapi.json

func main() {
	if len(os.Args) != 6 {
		fmt.Fprintln(os.Stderr, "usage: client URL TOKEN KEEPALIVED.CONF INSTANCE REAL-SERVER")
		os.Exit(2)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	if err := run(ctx, os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]); err != nil {
		fmt.Fprintln(os.Stderr, "client:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, url, token, file, instance, server string) error {
	c, err := NewClientWithResponses(url, WithRequestEditorFn(func(_ context.Context, r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+token)
		return nil
	}))
	if err != nil {
		return err
	}
	if err := lock(ctx, c); err != nil {
		return err
	}
	if err := push(ctx, c, file); err != nil {
		return err
	}
	drained, err := c.LvsDrainWithResponse(ctx, &LvsDrainParams{Real: server})
	if err != nil {
		return err
	}
	if drained.JSON200 == nil {
		return refused("drain", drained.Status(), drained.JSONDefault)
	}
	fmt.Println("drained", server)
	moved, err := c.FailoverWithResponse(ctx, nil, Failover{What: &instance})
	if err != nil {
		return err
	}
	if moved.JSON200 == nil || moved.JSON200.Done == nil || len(*moved.JSON200.Done) == 0 {
		return refused("failover", moved.Status(), moved.JSONDefault)
	}
	for _, m := range *moved.JSON200.Done {
		fmt.Println("moved", m.Instance, "from", m.From, "to", m.To)
	}
	return nil
}

// lock takes a lock that only one can have, and gives it back.
func lock(ctx context.Context, c *ClientWithResponses) error {
	const key, text = "lock/client", "text/plain"
	free := "*"
	for _, want := range []int{http.StatusOK, http.StatusPreconditionFailed} {
		got, err := c.PutKvWithBodyWithResponse(ctx, &PutKvParams{Key: key, IfNoneMatch: &free}, text, strings.NewReader("me"))
		if err != nil {
			return err
		}
		if got.StatusCode() != want {
			return refused("lock", got.Status(), got.JSONDefault)
		}
	}
	held, err := c.GetKvWithResponse(ctx, &GetKvParams{Key: key})
	if err != nil {
		return err
	}
	if held.JSON200 == nil || held.JSON200.Value != "me" {
		return refused("lock", held.Status(), held.JSONDefault)
	}
	tag := held.HTTPResponse.Header.Get("ETag")
	gone, err := c.DeleteKvWithResponse(ctx, &DeleteKvParams{Key: key, IfMatch: &tag})
	if err != nil {
		return err
	}
	if gone.StatusCode() != http.StatusOK {
		return refused("unlock", gone.Status(), gone.JSONDefault)
	}
	fmt.Println("locked and unlocked")
	return nil
}

// push gives all nodes a configuration, and waits until it is in force.
func push(ctx context.Context, c *ClientWithResponses, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if !utf8.Valid(text) {
		return fmt.Errorf("%s is not UTF-8, and JSON would alter it; use keepmesh config push", file)
	}
	whole, now := string(text), true
	began, err := c.ConfigPushWithResponse(ctx, nil, ConfigPush{Text: &whole, Options: &Options{Now: &now}})
	if err != nil {
		return err
	}
	if began.JSON200 == nil || began.JSON200.Id == nil {
		return refused("push", began.Status(), began.JSONDefault)
	}
	for {
		seen, err := c.GetConfigWithResponse(ctx)
		if err != nil {
			return err
		}
		if seen.JSON200 != nil && seen.JSON200.Push == nil {
			if seen.JSON200.Kept != *began.JSON200.Version {
				return errors.New("the push was undone")
			}
			fmt.Println("pushed version", seen.JSON200.Kept)
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// refused says why something was not done.
func refused(what, status string, answer *Error) error {
	if answer == nil {
		return fmt.Errorf("%s: %s", what, status)
	}
	return fmt.Errorf("%s: %s: %s", what, status, answer.Error)
}
