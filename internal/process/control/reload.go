package control

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// reloading tracks the reloads that callers wait for, and the result of the last one.
type reloading struct {
	pendingRequests[*ipc.Reloaded]
	outcome atomic.Pointer[ipc.Reloaded] // may be read from any goroutine
}

// handleReloaded takes the result of a reload. The guardian also sends the last one to a restarted
// control process. Errors stay in status until a reload fixes them.
func (p *process) handleReloaded(m *ipc.Reloaded) {
	p.reloading.outcome.Store(m)
	p.reloading.complete(m, func(id uint64) bool { return slices.Contains(m.IDs, id) })
	p.alarms.Clear("reload")
	at := time.Now()
	for n, e := range configErrors(m) {
		p.alarms.Raise(fmt.Sprintf("reload %04d", n), status.NewAlarm(status.OfReload, e.Text+repairAdvice(settings.Origin(e.Origin))).WithTry(checkCommandFor(e.File)).WithTime(at))
	}
}

// checkCommandFor returns the command that lists all errors in a file, or "" if the file is unknown.
func checkCommandFor(file string) string {
	if !filepath.IsAbs(file) {
		return ""
	}
	return status.Try(status.AboutFile, "FILE", file)
}

const refusedText = "reload refused, the running configuration stays active: "

// configErrors returns the reasons why the running configuration differs from its file after a
// reload, which may be nil.
func configErrors(m *ipc.Reloaded) []ipc.ConfigError {
	if m == nil {
		return nil
	}
	mistakes := withoutRefusedMesh(m.Mistakes)
	if m.Err == "" {
		return mistakes
	}
	return append(mistakes, ipc.ConfigError{Text: refusedText + m.Err, File: m.ErrFile})
}

func withoutRefusedMesh(list []ipc.ConfigError) []ipc.ConfigError {
	return slices.DeleteFunc(slices.Clone(list), func(e ipc.ConfigError) bool { return e.Key == ipc.KeyRefusedMesh })
}

// currentErrors lists how the active configuration falls short of the file.
func (r *reloading) currentErrors() []ipc.ConfigError { return configErrors(r.outcome.Load()) }

// isReloadRefused reports whether the last reload was refused, in whole or in part. The errors of a start
// are not.
func (p *process) isReloadRefused() bool {
	m := p.reloading.outcome.Load()
	return m != nil && (m.Err != "" || (len(m.Mistakes) > 0 && p.refusals.Load() > 0))
}

func errorTexts(list []ipc.ConfigError) []string {
	texts := make([]string, len(list))
	for n, e := range list {
		texts[n] = e.Text
	}
	return texts
}

// newErrors returns the errors that did not exist before. It ignores positions, because a push
// moves lines.
func newErrors(now, before []ipc.ConfigError) []string {
	known := map[string]bool{}
	for _, e := range before {
		known[e.Key] = true
	}
	return errorTexts(slices.DeleteFunc(slices.Clone(now), func(e ipc.ConfigError) bool { return known[e.Key] }))
}

// reloadRoutes adds the route of `keepmesh reload`. warnings returns those about the last reload.
func (p *process) reloadRoutes(warnings func() []string) func(*http.ServeMux) {
	return func(mux *http.ServeMux) {
		mux.HandleFunc("POST /v1/reload", func(w http.ResponseWriter, r *http.Request) { p.serveReload(w, r, warnings) })
	}
}

func (p *process) serveReload(w http.ResponseWriter, r *http.Request, warnings func() []string) {
	ctx, cancel := context.WithTimeout(r.Context(), host.ReloadTimeout)
	defer cancel()
	m, err := p.reload(ctx)
	if err != nil {
		host.Refuse(w, http.StatusGatewayTimeout, fmt.Errorf("%w; see the log and `keepmesh status`", err))
		return
	}
	out := client.Reloaded{Refused: m.Err, Mistakes: errorTexts(m.Mistakes), Summary: m.Summary, Problems: m.Problems}
	if m.Err == "" {
		out.Warnings = warnings()
	}
	if member := p.mesh(); member != nil && member.pusher.PolicyWarning() != "" {
		out.Warnings = append(out.Warnings, member.pusher.PolicyWarning())
	}
	host.Reply(w, out)
}

// requestReload sends a request to the guardian, or makes it follow a restart that has begun. Only
// the loop may call it.
func (p *process) requestReload(id uint64) {
	if r := &p.restarting; r.begun {
		r.reloads = append(r.reloads, id)
		return
	}
	p.sendGuardian(&ipc.Message{Reload: &ipc.Reload{ID: id}})
}

// reload asks the guardian to read the files again, and waits for the result.
func (p *process) reload(ctx context.Context) (*ipc.Reloaded, error) {
	m, err := await(ctx, p, func(result chan<- *ipc.Reloaded) {
		p.requestReload(p.reloading.add(result))
	})
	if err != nil {
		return nil, errors.New("the reload timed out")
	}
	return m, nil
}
