package guardian

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// This file decides whether a restart can happen, and whether it can be seamless.

// trialTimeout covers parsing a very large configuration on a busy machine.
const trialTimeout = time.Minute

// trialResult is what a trial has found out about the installed binary.
type trialResult struct {
	file    os.FileInfo // the binary, before it was run
	version string
	orderly string // why it cannot take over the state; empty if it can
	isOlder bool   // it cannot read the state at all, and so starts from the files
}

// trial runs the installed binary with the daemon's state. An error means that it must not be run.
func (o *Origin) trial(state *restart.Daemon) (result trialResult, err error) {
	if result.file, err = os.Stat(o.Program); err != nil {
		return result, fmt.Errorf("the binary is missing: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), trialTimeout)
	defer cancel()
	input, err := json.Marshal(state)
	if err != nil {
		return result, err
	}
	output, failure := o.run(ctx, input, restart.TrialCommand)
	var verdict restart.Verdict
	if failure != nil || json.Unmarshal(output, &verdict) != nil || verdict.Format == 0 {
		return result, fmt.Errorf("%s has failed its trial: %w", o.Program, cmp.Or(failure, errNoVerdict))
	}
	switch result.version = verdict.Version; {
	case verdict.Refusal != "":
		return result, fmt.Errorf("%s (version %s) refuses the active configuration: %s", o.Program, verdict.Version, verdict.Refusal)
	case verdict.Format < restart.Format:
		result.isOlder = true
		result.orderly = "version " + verdict.Version + " is older, and cannot take over the state of this one"
	}
	return result, nil
}

var errNoVerdict = errors.New("it is not a keepmesh binary")

// run runs the binary as keepmesh, whatever its file is called, and returns its standard output.
func (o *Origin) run(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, o.Program, args...)
	cmd.Args[0], cmd.Stdin, cmd.WaitDelay = "keepmesh", bytes.NewReader(input), time.Second
	output, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		err = fmt.Errorf("%w, %s", err, firstLine(exit.Stderr))
	}
	return output, err
}

func firstLine(text []byte) string {
	line, _, _ := bytes.Cut(bytes.TrimSpace(text), []byte("\n"))
	return string(line)
}

// The time without adverts and BFD packets that a restart must be able to afford.
const (
	gapBase        = 100 * time.Millisecond
	gapPerInstance = 200 * time.Microsecond
)

// Unbridgeable returns why peers could notice the gap between two vrrp processes, or "". held names
// the instances that are MASTER.
func Unbridgeable(v *settings.VRRP, held []string) string {
	gap := gapBase + time.Duration(len(v.Instances))*gapPerInstance
	for n := range v.Router.Instances {
		i := &v.Router.Instances[n]
		// The last advert may be one interval old, and the gate shuts 0.3 intervals early.
		slack := i.AdvertInterval * time.Duration(10*i.DownTimerAdverts-13) / 10
		if slack < gap && slices.Contains(held, i.Name) {
			return fmt.Sprintf("the backups of %s take over too soon (advert_int %g, down_timer_adverts %d)", i.Name, i.AdvertInterval.Seconds(), i.DownTimerAdverts)
		}
	}
	for n := range v.BFD {
		if s := &v.BFD[n]; s.MinTx*time.Duration(s.Multiplier-1) < gap {
			return fmt.Sprintf("the BFD session %s expires too soon (min_tx %s, multiplier %d)", s.Name, s.MinTx, s.Multiplier)
		}
	}
	return ""
}
