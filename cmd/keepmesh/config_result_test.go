package main

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/lab/slow"
)

func TestPushResultNamesAnAddressWithoutAHolder(t *testing.T) {
	instance := func(held, state string) status.Instance {
		return status.Instance{Name: "VI_web", VIPs: []string{"10.0.0.100/24"}, Held: held, State: state}
	}
	for name, c := range map[string]struct {
		first, later status.Instance
		want         string
	}{
		"all nodes are in FAULT":   {instance(status.ByNobody, "FAULT"), instance(status.ByNobody, "FAULT"), "WARNING: nobody holds 10.0.0.100/24"},
		"another node is down":     {instance(status.ByUnknown, "FAULT"), instance(status.ByUnknown, "FAULT"), "WARNING: no reachable node holds 10.0.0.100/24"},
		"an election is under way": {instance(status.ByNobody, "BACKUP"), instance(status.ByOne, "MASTER"), "version 2 is active."},
	} {
		var queries atomic.Int32
		dir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
			var reply any = status.Status{Instances: []status.Instance{c.later}}
			if r.URL.Path == "/v1/config" {
				reply = client.Configs{History: []versions.Entry{{Version: 2, Push: "p", Outcome: versions.Kept}}}
			} else if queries.Add(1) <= 2 {
				reply = status.Status{Instances: []status.Instance{c.first}}
			}
			_ = json.NewEncoder(w).Encode(reply)
		})
		var out strings.Builder
		_, err := followPush(t.Context(), &out, client.New(dir), &client.ConfigAnswer{ID: "p", Version: 2}, "")
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if err != nil || !strings.HasPrefix(lines[len(lines)-1], c.want) {
			t.Errorf("%s: got %v after %q", name, err, lines)
		}
	}
}

func TestPushWaitsForTheTimeoutOfANewInstance(t *testing.T) {
	for downMS, want := range map[int64]time.Duration{0: 6 * time.Second, 12600: 15600 * time.Millisecond, 765000: time.Minute} {
		vips := []string{"10.0.0.100/24"}
		here := status.Instance{VIPs: vips, Held: status.ByNobody, State: "BACKUP", DownMS: downMS}
		elsewhere := status.Instance{VIPs: vips, Held: status.ByNobody, Peers: []status.Peer{{Live: true, State: "BACKUP", DownMS: downMS}}}
		held := status.Instance{VIPs: vips, Held: status.ByOne, State: "MASTER", DownMS: 30000}
		for _, i := range []status.Instance{here, elsewhere} {
			if got := firstHolderTime([]status.Instance{i, held}); got != want {
				t.Errorf("a timeout of %d ms: got %s, want %s", downMS, got, want)
			}
		}
	}
}

func TestPlanNamesAnAddressWithoutAHolder(t *testing.T) {
	var out strings.Builder
	plan := client.ConfigAnswer{Vacancies: []status.Vacancy{{Instance: "VI_web", Addresses: []string{"10.0.0.100/24"}, Held: status.ByNobody}}}
	if err := printPlan(&out, &plan); err != nil || !strings.Contains(out.String(), "nobody holds 10.0.0.100/24") {
		t.Errorf("got %v after %q", err, out.String())
	}
}

func TestPushSaysThatItsResultCannotBeRecorded(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	dir := fakeDaemon(t, func(w http.ResponseWriter, _ *http.Request) {
		push := &versions.Push{ID: "p", Version: 2, State: versions.Trying, Options: versions.Options{Now: true}}
		_ = json.NewEncoder(w).Encode(client.Configs{Push: push, CannotRecord: "the disk of lb2 is full"})
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	lines := make(lineChannel, 1)
	go func() { _ = watchPush(ctx, lines, client.New(dir), "p", 2, nil, "") }()
	select {
	case line := <-lines:
		if !strings.Contains(line, "cannot record the result of this push: the disk of lb2 is full") {
			t.Errorf("got %q", line)
		}
	case <-ctx.Done():
		t.Error("the push waits in silence")
	}
}

func TestReasonOfARollbackDoesNotWidenTheHistory(t *testing.T) {
	reason := strings.Repeat("long ", 50)
	var out strings.Builder
	writeHistory(&out, []versions.Entry{
		{Version: 1, Outcome: versions.Kept, Comment: "first"},
		{Version: 2, Outcome: versions.Undone, Why: reason, Comment: "second"},
	}, 1, 0)
	lines := strings.Split(out.String(), "\n")
	if !strings.Contains(lines[2], reason) || len(lines[3]) > 100 || strings.Index(lines[1], "second") != strings.Index(lines[3], "first") {
		t.Errorf("got:\n%s", &out)
	}
}
