package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/termtext"
	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

const suggestions = `Status page (read-only): %s

Five things to try:
  1. cut %[2]s       cut the holder off from the other nodes
  2. %[2]s status    see the cluster from that node
  3. repair        end all faults
  4. off NODE      pull the new holder's plug; fail NODE stops only its service
  5. config edit   change the port of the check, and watch the rollback
help lists all commands, and quit cleans up.

`

const promptHelp = `  cut NODE           cut lb1, lb2 or lb3 off from the other nodes
  off NODE           power it off
  fail NODE          stop its web service
  repair             end all faults
  [NODE] ARGUMENTS   run keepmesh, as in: lb2 events, config push FILE, --help
  (an empty line)    show what the client has seen
  quit               clean up and exit
Status page (read-only): %s
`

var faults = map[string]func(*playground, context.Context, *machine){
	"cut": (*playground).cut, "off": (*playground).powerOff, "fail": (*playground).failService,
}

func (p *playground) suggest() {
	fmt.Fprintf(p.out, suggestions, p.pageURL, demoNodes[max(0, p.soleHolder())].name)
}

// terminalMode returns the settings of the standard input, or nil if that is not a terminal.
func terminalMode() *unix.Termios {
	mode, err := unix.IoctlGetTermios(unix.Stdin, unix.TCGETS)
	if err != nil {
		return nil
	}
	return mode
}

// prompt executes lines until quit or the end of the input. It does not read while a command runs,
// because that may be an editor.
func (p *playground) prompt(ctx context.Context) {
	input := newLineReader(p.out)
	for {
		script.Must(fmt.Fprintln(p.out))
		line, err := input.read(ctx)
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, io.EOF) {
			fmt.Fprintln(p.out)
			return
		}
		script.Checkf(err, "reading a command")
		line = strings.TrimSpace(line)
		if terminalMode() == nil {
			fmt.Fprintln(p.out, termtext.Line(line))
		}
		if line == "quit" || line == "exit" {
			return
		}
		err = script.Attempt(func() { p.execute(ctx, script.Must(splitWords(line))) })
		script.Check(ctx.Err())
		if err != nil {
			p.screen.print("", styleBad, termtext.Line(err.Error()))
		}
	}
}

func (p *playground) execute(ctx context.Context, words []string) {
	switch {
	case len(words) == 0:
		p.report(ctx, afterCommand)
	case slices.Equal(words, []string{"help"}):
		fmt.Fprintf(p.out, promptHelp, p.pageURL)
	case words[0] == "repair":
		if len(words) > 1 {
			script.Check(errors.New("repair ends all faults; type it without a node"))
		}
		p.repair(ctx)
		p.awaitReaction(ctx)
	case faults[words[0]] != nil:
		if len(words) != 2 {
			script.Check(fmt.Errorf("%s needs one node, as in `%[1]s lb1`", words[0]))
		}
		faults[words[0]](p, ctx, script.Must(p.running(words[1])))
		p.awaitReaction(ctx)
	default:
		p.runKeepmesh(ctx, words)
		p.followAddress(ctx)
		p.report(ctx, afterCommand)
	}
}

// running returns the named node if it is on.
func (p *playground) running(name string) (*machine, error) {
	i := slices.IndexFunc(p.machines, func(m *machine) bool { return m.Name() == name })
	if i < 0 {
		return nil, fmt.Errorf("unknown node %q; use lb1, lb2 or lb3", name)
	}
	if !p.machines[i].Alive() {
		return nil, fmt.Errorf("%s is off; `repair` starts it", name)
	}
	return p.machines[i], nil
}

// runKeepmesh executes the words [NODE] [keepmesh] ARGUMENTS.
func (p *playground) runKeepmesh(ctx context.Context, args []string) {
	name := demoNodes[0].name
	if strings.HasPrefix(args[0], "lb") {
		name, args = strings.TrimSuffix(args[0], "#"), args[1:] // the manual's prompt is lb1#
	} else if on := p.byPreference(); len(on) > 0 {
		name = demoNodes[on[0]].name
	}
	m := script.Must(p.running(name))
	if len(args) > 0 && args[0] == "keepmesh" {
		args = args[1:]
	}
	script.Check(p.permit(args))
	script.Check(refuseHiddenFiles(args))
	cmd := lab.Cmd{
		Argv: append([]string{p.program}, args...), Stdout: p.out, Stderr: os.Stderr, Dir: workingDir(ctx, m),
		Env: []string{"TMPDIR=" + p.nodes.lab.Dir(), "LC_ALL=" + cmp.Or(os.Getenv("LC_ALL"), os.Getenv("LANG"))},
	}
	mode := terminalMode()
	if mode != nil {
		cmd.Stdin = os.Stdin
		defer func() { _ = unix.IoctlSetTermios(unix.Stdin, unix.TCSETS, mode) }() // a killed editor leaves it raw
	}
	process := script.Must(m.Start(cmd))
	if mode != nil {
		pid, _ := process.PID()
		p.foreground.Store(int32(pid))
		defer p.foreground.Store(0)
	}
	script.Must(process.Wait(ctx))
}

// workingDir returns the current directory, or / if a node cannot enter it.
func workingDir(ctx context.Context, m *machine) string {
	dir, _ := os.Getwd() // without one, the test fails
	if _, err := m.Run(ctx, "test", "-x", dir); err != nil {
		return "/"
	}
	return dir
}

// refuseHiddenFiles keeps a command from reading a node's file where the user means this machine's.
func refuseHiddenFiles(args []string) error {
	const hidden = "/etc/keepalived/"
	for _, arg := range args {
		path, _ := filepath.Abs(arg) // an empty path is not hidden
		if _, err := os.Stat(path); err == nil && strings.HasPrefix(path, hidden) {
			return fmt.Errorf("the nodes cannot see %s, because each has its own %s; copy the file to another directory", path, hidden)
		}
	}
	return nil
}

// splitWords splits a line at spaces outside of quotes, and drops a comment. It expands nothing.
func splitWords(line string) (words []string, err error) {
	var quote rune
	isInWord := false
	for _, r := range line {
		if quote == 0 && unicode.IsSpace(r) {
			isInWord = false
			continue
		}
		if !isInWord {
			if r == '#' {
				break
			}
			words = append(words, "")
			isInWord = true
		}
		switch {
		case quote == 0 && (r == '"' || r == '\''):
			quote = r
		case r == quote:
			quote = 0
		default:
			words[len(words)-1] += string(r)
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("the line lacks a closing %c", quote)
	}
	return words, nil
}
