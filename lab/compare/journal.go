package compare

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

// action is something that a notify script reports.
type action string

// The states are reported when their script ends.
const (
	stateMaster action = "MASTER"
	stateBackup action = "BACKUP"
	stateFault  action = "FAULT"
	stateStop   action = "STOP"
	stateOff    action = "OFF" // the host has lost its power; reported by the site

	scriptSleeps  action = "script-sleeps"
	serviceStops  action = "service-stops"
	serviceStarts action = "service-starts"
)

func (a action) isState() bool {
	return slices.Contains([]action{stateMaster, stateBackup, stateFault, stateStop, stateOff}, a)
}

// scripts says what the notify scripts do before they report their state.
type scripts struct {
	sleep   time.Duration // each script takes this long
	restart time.Duration // the MASTER script restarts the service, which takes this long
}

// text returns a node's notify script, whose argument is the state.
func (s scripts) text(n Node, fifo string) string {
	text := fmt.Sprintf("#!/bin/sh\nreport() { echo \"%s $1\" >'%s'; }\n", n, fifo)
	if s.sleep > 0 {
		text += fmt.Sprintf("report %s\nsleep %g\n", scriptSleeps, s.sleep.Seconds())
	}
	if s.restart > 0 {
		// As with systemctl, the restart completes even if the script is killed.
		text += fmt.Sprintf("if [ \"$1\" = %s ]; then\n (trap '' TERM; report %s; sleep %g; report %s)\nfi\n",
			stateMaster, serviceStops, s.restart.Seconds(), serviceStarts)
	}
	return text + "report \"$1\"\n"
}

// entry is one report.
type entry struct {
	at     time.Duration // by lab.Now
	node   Node
	action action
}

// journal collects the reports of both nodes' scripts in order, through one FIFO.
type journal struct {
	path string
	fifo *os.File

	mu      sync.Mutex
	entries []entry
	err     error // of the handler
}

func openJournal(dir string) *journal {
	j := &journal{path: filepath.Join(dir, "journal")}
	script.Check(syscall.Mkfifo(j.path, 0o600))
	j.fifo = script.Must(os.OpenFile(j.path, os.O_RDWR, 0))
	return j
}

// follow records each report and passes it to the handler, until the journal is closed.
func (j *journal) follow(handle func(entry) error) {
	for lines := bufio.NewScanner(j.fifo); lines.Scan(); {
		name, what, _ := strings.Cut(lines.Text(), " ")
		e := entry{at: lab.Now(), node: Node(name), action: action(what)}
		j.add(e)
		err := handle(e)
		j.mu.Lock()
		j.err = errors.Join(j.err, err)
		j.mu.Unlock()
	}
}

func (j *journal) add(e entry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries = append(j.entries, e)
}

// since returns the entries from a time on.
func (j *journal) since(from time.Duration) []entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(j.entries), func(e entry) bool { return e.at < from })
}

// failure returns the errors of the handler so far.
func (j *journal) failure() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.err
}

func (j *journal) close() { j.fifo.Close() }

// lastState returns the last state that a node has reported, or "".
func lastState(entries []entry, n Node) action {
	for _, e := range slices.Backward(entries) {
		if e.node == n && e.action.isState() {
			return e.action
		}
	}
	return ""
}

// scriptsAgree reports whether the holder ran the last MASTER script, and is the only node whose last
// script is MASTER.
func scriptsAgree(entries []entry, holder Node) bool {
	for _, n := range Nodes() {
		if (lastState(entries, n) == stateMaster) != (n == holder) {
			return false
		}
	}
	for _, e := range slices.Backward(entries) {
		if e.action == stateMaster {
			return e.node == holder
		}
	}
	return false
}

// takeovers returns how often a MASTER script ran on another node than the previous one.
func takeovers(entries []entry, holder Node) (count int) {
	for _, e := range entries {
		if e.action == stateMaster && e.node != holder {
			holder = e.node
			count++
		}
	}
	return count
}

func countOf(entries []entry, a action) (count int) {
	for _, e := range entries {
		if e.action == a {
			count++
		}
	}
	return count
}
