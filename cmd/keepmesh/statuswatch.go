package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

const watchInterval = 500 * time.Millisecond

// observation is the result of one query of status --watch.
type observation struct {
	at     time.Time
	status status.Status
	err    error // why there is no status
}

// watchStatus implements status --watch.
func watchStatus(cmd *cobra.Command) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt)
	defer stop()
	out := cmd.OutOrStdout()
	show := (&changeLog{cmd: cmd}).show
	if isTerminal(out) && !inJSON(cmd) && os.Getenv("TERM") != "dumb" {
		show = (&liveView{terminal: unguarded(out)}).show
		defer fmt.Fprintln(out) // the terminal has echoed ^C
	}
	c := daemon(cmd)
	poll := time.Tick(watchInterval)
	for isFirst := true; !hasLostReader(out); isFirst = false {
		seen := observe(ctx, c, pollTimeout(isFirst))
		if ctx.Err() != nil {
			return nil
		}
		isHung := isFirst && errors.Is(seen.err, context.DeadlineExceeded)
		if isHung || errors.Is(seen.err, client.ErrPermission) || errors.Is(seen.err, client.ErrRejected) {
			return seen.err // waiting does not help
		}
		if errors.Is(seen.err, client.ErrNoDaemon) {
			c = daemon(cmd) // the next daemon may have another run directory
		}
		if err := show(&seen); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-poll:
		}
	}
	return nil
}

func observe(ctx context.Context, c *client.Client, timeout time.Duration) observation {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s, err := readStatus(ctx, c)
	return observation{time.Now(), s, err}
}

// hasLostReader reports whether w is a pipe that nobody reads, as after `grep -m1`. The next write would
// notice that too, but may be days away.
func hasLostReader(w io.Writer) bool {
	f, isFile := w.(*os.File)
	if !isFile {
		return false
	}
	fds := []unix.PollFd{{Fd: int32(f.Fd())}}
	_, _ = unix.Poll(fds, 0) // an error leaves Revents empty
	return fds[0].Revents&unix.POLLERR != 0
}

func (o *observation) failure() string {
	return "Status unknown, retrying: " + termtext.Line(withRemedy(o.err).Error())
}

// identity is equal for observations with the same verdict, holders and alarms. It leaves out the texts that
// contain ages and counters.
func (o *observation) identity() []string {
	if o.err != nil {
		return []string{"unknown"}
	}
	s := &o.status
	out := []string{fmt.Sprintln(s.Service.State, s.Service.Reason, s.Service.InMinority)}
	for n := range s.Instances {
		i := &s.Instances[n]
		out = append(out, fmt.Sprintln(i.Name, i.Held, i.Owner, i.Owners, i.Master))
	}
	for _, a := range s.Alarms {
		out = append(out, fmt.Sprintln(a.Severity, a.Kind, a.Cause, a.Subject, a.Node, a.Instance))
		if a.Kind == status.OfReload { // only their texts tell the errors of a configuration apart
			out = append(out, a.Text)
		}
	}
	slices.Sort(out)
	return out
}

// changeLog prints each observation that differs from the previous one.
type changeLog struct {
	cmd      *cobra.Command
	previous []string // the identity of the last observation; nil before the first
}

func (l *changeLog) show(o *observation) error {
	identity, isFirst := o.identity(), l.previous == nil
	if slices.Equal(identity, l.previous) {
		return nil
	}
	l.previous = identity
	if inJSON(l.cmd) && o.err != nil {
		_, err := fmt.Fprintln(l.cmd.ErrOrStderr(), o.failure())
		return err
	}
	if inJSON(l.cmd) {
		return json.NewEncoder(l.cmd.OutOrStdout()).Encode(o.status)
	}
	var text strings.Builder
	if !isFirst { // the first line is the verdict, as without --watch
		fmt.Fprintf(&text, "\n--- %s ---\n", o.at.Format(time.DateTime))
	}
	if o.err != nil {
		fmt.Fprintln(&text, o.failure())
	} else {
		statusText(l.cmd, &o.status)(&text)
	}
	_, err := io.WriteString(l.cmd.OutOrStdout(), text.String())
	return err
}

// liveView redraws the status in place. It changes no mode of the terminal, so nothing needs to be restored,
// and the last status stays on the screen.
type liveView struct {
	terminal      io.Writer
	columns, rows int // of the last frame
}

// The escape sequences of liveView.
const (
	cursorHome  = "\x1b[H"
	eraseScreen = "\x1b[2J"
	eraseLine   = "\x1b[2K"
	eraseBelow  = "\x1b[J"
)

func (v *liveView) show(o *observation) error {
	var frame strings.Builder
	frame.WriteString(cursorHome)
	columns, rows := terminalSize(v.terminal)
	if columns != v.columns || rows != v.rows {
		frame.WriteString(eraseScreen)
	}
	v.columns, v.rows = columns, rows
	for _, line := range screenLines(o, columns, rows) {
		frame.WriteString(eraseLine + line + "\n")
	}
	_, err := io.WriteString(v.terminal, frame.String()+eraseBelow)
	return err
}

// screenLines returns the lines of a frame. They leave the last row to the cursor, so that the verdict never
// scrolls away.
func screenLines(o *observation, columns, rows int) []string {
	var text strings.Builder
	if o.err != nil {
		fmt.Fprintln(&text, o.failure())
	} else {
		o.status.WriteForTerminal(&text, columns)
	}
	lines := fitted(text.String(), columns)
	footer := "Updated at " + o.at.Format(time.TimeOnly) + "."
	const reserved = 3 // an empty line, the footer and the cursor
	if room := max(rows-reserved, 1); len(lines) > room {
		footer += fmt.Sprintf(" %s hidden.", phrase.Plural(len(lines)-room, "line"))
		lines = lines[:room]
	}
	lines = append(lines, "", fitted(footer+" Ctrl-C exits.", columns)[0])
	return lines[:min(len(lines), max(rows-1, 1))]
}

// fitted splits a text into escaped lines of at most the given length.
func fitted(text string, columns int) (lines []string) {
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		rest := []rune(termtext.Line(line))
		for len(rest) > columns {
			end := breakPoint(rest, columns)
			lines = append(lines, string(rest[:end]))
			rest = rest[end:]
		}
		lines = append(lines, string(rest))
	}
	return lines
}

// breakPoint returns how many runes of a long line go into a row. It prefers the end of a word.
func breakPoint(line []rune, columns int) int {
	for end := columns; end > columns/2; end-- {
		if line[end-1] == ' ' {
			return end
		}
	}
	return columns
}
