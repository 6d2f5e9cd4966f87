// Package scriptscan finds the lines of a script that stop, start or signal a daemon. It reads shell
// and the command lines in other languages by their words, and runs nothing, so it is a heuristic.
package scriptscan

import (
	"path"
	"slices"
	"strings"
)

// Action is what a line does to a daemon.
type Action int

// The actions.
const (
	Stops   Action = iota + 1 // stops or kills it
	Starts                    // starts or restarts its service
	Signals                   // reloads it, or makes it write a dump
)

// Finding is a line that acts on the daemon.
type Finding struct {
	Line   int // starting at 1
	Action Action
}

// Scan returns the lines that act on the daemon by its service, its process name or its pid file.
// paths are the files that the script names, among them the other scripts that it runs.
func Scan(script, daemon string) (found []Finding, paths []string) {
	values := variables{}
	for _, p := range split(script) {
		var all []string
		var commands [][]string
		for _, command := range p.commands {
			words := wordsOf(values.expand(command))
			commands, all = append(commands, words), append(all, words...)
		}
		for _, words := range commands {
			f := Finding{p.line, target(daemon).action(words, all)}
			if f.Action != 0 && !slices.Contains(found, f) {
				found = append(found, f)
			}
		}
		for _, word := range all {
			if strings.Contains(word, "/") && !slices.Contains(paths, word) {
				paths = append(paths, word)
			}
		}
	}
	return found, paths
}

// target is the name of a daemon.
type target string

// action returns what a command does to the daemon, or 0. pipeline has the words of all commands
// around it, which may look up the pid.
func (t target) action(words, pipeline []string) Action {
	for n, word := range words {
		args := words[n+1:]
		switch path.Base(word) {
		case "systemctl", "service", "rc-service", "invoke-rc.d", "supervisorctl", "monit", "sv", "start-stop-daemon":
			if t.namedIn(args) || t.pidFileIn(args) {
				return verb(args)
			}
		case "killall", "pkill", "killproc":
			if t.namedIn(args) || t.pidFileIn(args) {
				return signal(args)
			}
		case "kill", "os.kill":
			looksUp := slices.ContainsFunc(pipeline, func(w string) bool {
				return slices.Contains([]string{"pidof", "pgrep", "ps", "systemctl"}, path.Base(w))
			})
			if t.pidFileIn(pipeline) || looksUp && t.namedIn(pipeline) {
				return signal(args)
			}
		case string(t):
			if strings.Contains(word, "init.d/") {
				return verb(args)
			}
		}
	}
	return 0
}

func (t target) namedIn(words []string) bool {
	for n, word := range words {
		excluded := n > 0 && words[n-1] == "-v" // grep -v
		if !excluded && strings.TrimSuffix(path.Base(word), ".service") == string(t) {
			return true
		}
	}
	return false
}

func (t target) pidFileIn(words []string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		name, isPIDFile := strings.CutSuffix(path.Base(word), ".pid")
		return isPIDFile && (name == string(t) || strings.HasPrefix(name, string(t)+"_"))
	})
}

// verb returns the action that the arguments of a service manager ask for, or 0 for a query.
func verb(args []string) Action {
	for _, arg := range args {
		switch strings.TrimPrefix(arg, "--") {
		case "stop", "force-stop", "kill", "down":
			return Stops
		case "disable", "mask":
			if slices.Contains(args, "--now") {
				return Stops
			}
		case "start", "restart", "try-restart", "condrestart", "reload-or-restart":
			return Starts
		case "reload", "force-reload":
			return Signals
		}
	}
	return 0
}

// signal returns the action of the signal among the arguments of kill, or 0 for a probe.
func signal(args []string) Action {
	for n, arg := range args {
		if n > 0 && (args[n-1] == "-s" || args[n-1] == "--signal") {
			arg = "-" + arg
		}
		switch strings.Replace(arg, "-SIG", "-", 1) {
		case "-0":
			return 0
		case "-1", "-HUP", "-USR1", "-USR2":
			return Signals
		}
	}
	return Stops
}
