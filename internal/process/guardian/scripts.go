package guardian

import (
	"context"
	"time"

	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// killTime is how long to wait for SIGKILL to work after a script's timeout. A script that hangs in
// the kernel is then abandoned.
const killTime = 5 * time.Second

// startupScript runs startup_script and waits for it. As in keepalived, the daemon starts even if
// it fails. It returns false if the daemon was told to stop meanwhile.
func (g *Guardian) startupScript(told context.Context) bool {
	return !g.once(told, "startup_script", g.version.Startup).Stopped
}

// shutdownScript runs shutdown_script after both children have exited. Only its timeout ends it,
// not another SIGTERM to the daemon. It gets a second attempt if it is interrupted.
func (g *Guardian) shutdownScript() {
	for range 2 {
		if !g.once(context.Background(), "shutdown_script", g.version.Shutdown).Interrupted() {
			return
		}
	}
}

// once runs one script and waits for it. A script that cannot run is logged and skipped. The
// result is Stopped if told ended first.
func (g *Guardian) once(told context.Context, what string, s *settings.Once) script.Result {
	if s == nil {
		return script.Result{}
	}
	log := g.log.With("script", s.Command.Line)
	cmd, err := g.version.Control.Resolve(&s.Command, nil, g.log)
	if err != nil {
		log.Error("the "+what+" cannot run", "err", err)
		return script.Result{Err: err}
	}
	exec, err := script.New(g.log)
	if err != nil {
		log.Error("the "+what+" cannot run", "err", err)
		return script.Result{Err: err}
	}
	defer script.RestoreFileLimit()
	exec.SetUmask(int(g.version.Control.Umask))
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), killTime)
		defer cancel()
		_ = exec.Close(ctx)
	}()
	log.Info("running the " + what)
	run := exec.Start(*cmd, nil, s.Timeout, nil)
	select {
	case <-run.Ended():
		if r := run.Result(); !r.OK() {
			log.Warn("the "+what+" failed", "result", r.String())
		}
		return run.Result()
	case <-time.After(s.Timeout + killTime):
		log.Error("the " + what + " is still running, no longer waiting for it")
		return script.Result{TimedOut: true}
	case <-told.Done():
		log.Info("startup cancelled, stopping", "signal", signalOf(told))
		return script.Result{Stopped: true}
	}
}
