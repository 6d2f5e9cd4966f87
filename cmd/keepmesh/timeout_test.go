package main

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestWaitingCommandsGiveUpOnTheirFirstRequest(t *testing.T) {
	dir := fakeDaemon(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	for _, line := range []string{"status --wait 1h", "status --watch", "maintenance on --wait 1h"} {
		root, args := rootCommand(), strings.Fields(line+" --run-dir "+dir)
		cmd, _, err := root.Find(args)
		if err != nil {
			t.Fatal(err)
		}
		timeoutsOf(cmd).Query = 50 * time.Millisecond
		root.SetOut(io.Discard)
		root.SetErr(io.Discard)
		root.SetArgs(args)
		ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
		err = root.ExecuteContext(ctx)
		if err == nil || ctx.Err() != nil {
			t.Errorf("%s has kept waiting: %v", line, err)
		}
		cancel()
	}
}
