package takeover

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
)

// This file compares what works before and after a switch.

// subjectKind is a kind of thing that can work or fail. Its value is the word for messages.
type subjectKind string

const (
	kindInstance   subjectKind = "vrrp_instance"
	kindScript     subjectKind = "vrrp_script"
	kindRealServer subjectKind = "the check of real server"
)

// healthSubject is an instance or a check.
type healthSubject struct {
	kind subjectKind
	name string
}

// condition is the state of a subject. A greater value is worse.
type condition int

const (
	absent condition = iota
	passing
	pending // it has no result yet
	failing
)

// health is the condition of a daemon's instances and checks.
type health map[healthSubject]condition

// awaits reports whether a subject of the given kind has no result yet.
func (h health) awaits(kind subjectKind) bool {
	for s, c := range h {
		if s.kind == kind && c == pending {
			return true
		}
	}
	return false
}

// regressions describes each subject that passed before, and does not now.
func (h health) regressions(before health) (found []string) {
	for s, was := range before {
		now := h[s]
		// A check of a real server may not be due for minutes, and a backup may suspend it.
		if was != passing || now == passing || s.kind == kindRealServer && now != failing {
			continue
		}
		state := map[condition]string{absent: "does not run", pending: "has no result", failing: "fails"}[now]
		if s.kind == kindInstance && now == failing {
			state = "is in FAULT"
		}
		found = append(found, fmt.Sprintf("%s %s %s", s.kind, s.name, state))
	}
	slices.Sort(found)
	return found
}

const (
	observeInterval = 500 * time.Millisecond
	// failureGrace is how long something may fail after the start, as while a notify script starts a service.
	failureGrace = 10 * time.Second
	// firstResultTime limits the wait for the first result of a script, and serverResultTime of a real server.
	firstResultTime  = 2 * time.Minute
	serverResultTime = 15 * time.Second
)

// baseline returns the health of the running daemon. It is empty if there is nothing to compare with.
func (t takeover) baseline(h hostState, c *config.Config) health {
	if h.pid == "" {
		return nil
	}
	for end := time.Now().Add(failureGrace); ; time.Sleep(observeInterval) {
		before, err := t.observe(h.pid, c)
		if err != nil {
			fmt.Fprintf(t.out, "warning: the checks cannot be compared after the switch, because %v; verify them yourself\n", err)
			return nil
		}
		if !before.awaits(kindScript) || time.Now().After(end) {
			return before
		}
	}
}

// verify waits until everything that passed before passes under the daemon of keepalived.service.
func (t takeover) verify(before health, c *config.Config) error {
	if len(before) == 0 {
		return nil
	}
	start := time.Now()
	excused := start // the last time at which a failure had an explanation, or nothing failed
	pid := ""
	for confirmations := 0; confirmations < 2; {
		time.Sleep(observeInterval)
		if isKnown, _ := t.identify(pid); !isKnown { // systemd may have restarted it
			pid, _ = t.daemonOf(KeepalivedUnit, false)
		}
		now, err := t.observeRunning(pid, c)
		if failures := now.regressions(before); err == nil && len(failures) > 0 {
			err = errors.New(listChanges(failures))
		}
		if err == nil || now.awaits(kindScript) && time.Since(start) < firstResultTime {
			excused = time.Now()
		}
		switch {
		case err != nil && (time.Since(excused) > failureGrace || time.Since(start) > firstResultTime+failureGrace):
			return err
		case err != nil, now.awaits(kindRealServer) && time.Since(start) < serverResultTime:
			confirmations = 0
		default:
			confirmations++
		}
	}
	return nil
}

func (t takeover) observeRunning(pid string, c *config.Config) (health, error) {
	if pid == "" {
		return nil, errors.New("the daemon has exited")
	}
	return t.observe(pid, c)
}

func listChanges(changes []string) string {
	if more := len(changes) - maxListedChanges; more > 0 {
		changes = append(changes[:maxListedChanges:maxListedChanges], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(changes, ", ")
}
