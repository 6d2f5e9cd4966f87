package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/failover"
)

const waitHelp = "With --wait, the command enters maintenance once the node may be rebooted: no other member is silent,\n" +
	"down or in maintenance, each of its addresses has another ready node, and its stop would end no\n" +
	"service. Only that duration limits the wait, and --force does not shorten it. It needs a cluster.\n"

const (
	rebootPollInterval = 500 * time.Millisecond
	// minTurnTime lets a node take a free turn just before the deadline, even beside a silent node.
	minTurnTime = 2 * time.Second
	// maxTurnTime ends one wait for the turn before the daemon refuses it. The checks then begin again.
	maxTurnTime = client.MaxTurnWait - 5*time.Second
)

// obstacleError is a reason to keep waiting. Nothing has been changed.
type obstacleError struct{ error }

// enterWhenSafe implements maintenance on --wait.
func enterWhenSafe(cmd *cobra.Command, want client.Maintenance, limit time.Duration) (client.Maintained, error) {
	deadline := time.Now().Add(limit)
	var reported string
	var reportedAt time.Time
	for {
		out, err := tryToEnter(cmd, want, min(max(time.Until(deadline), minTurnTime), maxTurnTime))
		obstacle, isObstacle := errors.AsType[obstacleError](err)
		if !isObstacle {
			return out, err
		}
		left := time.Until(deadline)
		if left > 0 && obstacle.Error() != reported && time.Since(reportedAt) >= progressInterval {
			reported, reportedAt = obstacle.Error(), time.Now()
			fmt.Fprintln(cmd.ErrOrStderr(), "waiting: "+reported)
		}
		if left <= 0 || !clock.Wait(cmd.Context(), min(left, rebootPollInterval)) {
			return out, fmt.Errorf("nothing was changed, because %s may still not be rebooted after %s: %s", cmp.Or(want.Node, "this node"), limit, obstacle.Error())
		}
	}
}

// tryToEnter starts the maintenance unless there is an obstacle. It takes the turn only if there is none, so
// that a waiting node delays no other command.
func tryToEnter(cmd *cobra.Command, want client.Maintenance, turnTime time.Duration) (out client.Maintained, err error) {
	if err := checkReboot(cmd, want.Node); err != nil {
		return out, err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), turnTime)
	defer cancel()
	var lastNotice string
	inTurn, release, err := daemon(cmd).ReserveTurn(ctx, client.TurnRequest{Command: client.TurnOfMaintenance}, func(notice string) {
		lastNotice = notice
		fmt.Fprintln(cmd.ErrOrStderr(), notice)
	})
	switch {
	case errors.Is(err, client.ErrNoTurns):
		return out, errors.New("the running daemon is too old for --wait; upgrade it with `keepmesh restart`")
	case errors.Is(err, context.DeadlineExceeded) && lastNotice != "":
		return out, obstacleError{errors.New("the command is " + lastNotice)}
	case err != nil:
		return out, asObstacle(err)
	}
	defer release()
	if err := checkReboot(cmd, want.Node); err != nil {
		return out, err
	}
	out, err = sendMaintenance(cmd, inTurn, want)
	if errors.Is(err, client.ErrConflict) { // for example, --drain finds no other healthy real server
		return out, obstacleError{err}
	}
	if err != nil {
		return out, err
	}
	return out, checkHandedOver(out.Done)
}

// checkHandedOver fails if the node has taken an address back, because a successor that seemed ready was not.
// The maintenance stays, so that no other host is rebooted either.
func checkHandedOver(done []client.HandedOver) error {
	for _, h := range done {
		if h.To == h.From && h.Reached.IsZero() {
			return fmt.Errorf("do not reboot %s, because no other node has taken over %s; "+
				"it stays in maintenance, so check `keepmesh status` and then run `keepmesh maintenance off %[1]s`", h.From, h.Instance)
		}
	}
	return nil
}

// checkReboot returns an obstacleError while a node may not be rebooted. node is empty for this one.
func checkReboot(cmd *cobra.Command, node string) error {
	s, err := daemon(cmd).StatusForDecision(cmd.Context())
	if err != nil {
		return asObstacle(err)
	}
	if s.Cluster == "" {
		return errors.New("nothing was changed, because --wait needs a cluster to see the other hosts; run `keepmesh cluster invite` to create one")
	}
	node = cmp.Or(node, s.Node)
	if members := s.AllMembers(); node != s.Node && len(members) > 0 && !slices.Contains(memberNames(members), node) {
		return unknownNode(node, members)
	}
	if err := failover.CheckReboot(&s, node); err != nil {
		return obstacleError{err}
	}
	return nil
}

// asObstacle marks the errors that can pass by themselves, as while the daemon is restarted.
func asObstacle(err error) error {
	if errors.Is(err, client.ErrNoDaemon) || errors.Is(err, client.ErrNoReply) || errors.Is(err, client.ErrConflict) {
		return obstacleError{withRemedy(err)}
	}
	return err
}
