package script

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

const (
	maxLine        = 200                    // bytes of a line that are kept
	maxPipeSize    = 1 << 20                // the default of fs.pipe-max-size
	closeGrace     = 100 * time.Millisecond // for the children of a script to exit after it
	discardTimeout = 5 * time.Second        // for starting the reader of a background child's output
)

// lastLine keeps the beginning of the last non-blank line that is written to it.
type lastLine struct {
	text  []byte // at most maxLine+1 bytes; the extra one marks a longer line
	ended bool   // the next visible byte begins another line
}

func (l *lastLine) write(p []byte) {
	for _, b := range p {
		switch {
		case b == '\n' || b == '\r':
			l.ended = true
		case l.ended && (b == ' ' || b == '\t'):
		case l.ended:
			l.text, l.ended = append(l.text[:0], b), false
		case len(l.text) <= maxLine:
			l.text = append(l.text, b)
		}
	}
}

// minMasked is the length from which an argument is masked. Shorter ones are options and numbers.
const minMasked = 6

// mask replaces an argument in a script's output.
const mask = "******"

// takesNames lists programs whose arguments name a process or a unit, which any user of the host can see.
var takesNames = []string{"killall", "pgrep", "pidof", "pkill", "service", "systemctl"}

// Mask hides the command's arguments where its output repeats them, as error messages often do.
// Such output reaches the log and the alarm messages, which never have the arguments.
func (c Command) Mask(output string) string {
	for _, arg := range c.maskedArgs() {
		output = strings.ReplaceAll(output, arg, mask)
	}
	return output
}

// maskLine is Mask for a line that may have been cut off in the middle of an argument.
func (c Command) maskLine(line string) string {
	if len(line) <= maxLine {
		return c.Mask(line)
	}
	args := c.maskedArgs()
	for at := range len(line) - minMasked + 1 {
		if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, line[at:]) }) {
			return c.Mask(line[:at]) + mask + "..."
		}
	}
	return c.Mask(line)
}

// maskedArgs returns the arguments that may be secret, the longest first.
func (c Command) maskedArgs() []string {
	if len(c.Args) == 0 || slices.Contains(takesNames, filepath.Base(c.Args[0])) {
		return nil
	}
	args := slices.DeleteFunc(slices.Clone(c.Args[1:]), func(arg string) bool { return len(arg) < minMasked })
	slices.SortFunc(args, func(a, b string) int { return len(b) - len(a) }) // one may contain another
	return args
}

// String returns the line with escapes for invalid UTF-8 and control characters.
func (l *lastLine) String() string {
	var out strings.Builder
	rest := bytes.TrimSpace(l.text)
	for len(rest) > 0 && out.Len() < maxLine {
		_, size := utf8.DecodeRune(rest)
		out.WriteString(termtext.Line(string(rest[:size])))
		rest = rest[size:]
	}
	if len(rest) > 0 || len(l.text) > maxLine {
		out.WriteString("...")
	}
	return out.String()
}

// capture reads a script's output until the pipe is closed or its read deadline announces the
// script's exit, and then sends the last line to result. It closes the pipe.
func (r *Run) capture(result chan<- string) {
	c, pipe := r.cmd, r.output
	defer pipe.Close()
	var line lastLine
	var err error
	buf := make([]byte, 4096)
	for err == nil {
		var n int
		n, err = pipe.Read(buf)
		line.write(buf[:n])
	}
	open := errors.Is(err, os.ErrDeadlineExceeded) && readBuffered(pipe, buf, &line)
	line.text = []byte(c.maskLine(string(line.text)))
	if open && r.timeout == 0 { // a notify script, after whose result the daemon may exit
		open = !r.detachOutput()
	}
	result <- line.String()
	if open {
		r.discard()
	}
}

// readBuffered reads what the pipe has now, and reports whether it still has a writer.
func readBuffered(pipe *os.File, buf []byte, line *lastLine) (open bool) {
	raw, err := pipe.SyscallConn()
	if err != nil {
		return false
	}
	open = true
	_ = raw.Control(func(fd uintptr) { // fails only for a closed file
		for range maxPipeSize / len(buf) {
			n, err := unix.Read(int(fd), buf)
			if n <= 0 {
				open = err != nil
				return
			}
			line.write(buf[:n])
		}
	})
	return open
}

// discard disposes of the output of processes that a script has left in the background, such as
// a service that it restarted. They would die of SIGPIPE without a reader and may outlive the
// daemon, so the pipe goes to a cat that exits with the last of them.
func (r *Run) discard() {
	pipe := r.output
	_ = pipe.SetReadDeadline(time.Now().Add(closeGrace))
	if _, err := io.Copy(io.Discard, pipe); err == nil {
		return
	}
	_ = pipe.SetReadDeadline(time.Time{})
	if !r.detachOutput() {
		_, _ = io.Copy(io.Discard, pipe)
	}
}

// detachOutput gives the pipe a reader that outlives the daemon, and reports whether that worked.
func (r *Run) detachOutput() bool {
	// Output arrives as descriptors 1 and 2, whichever end of a pipe it is.
	const detach = `cd / && command -v cat >/dev/null && { cat <&1 >/dev/null 2>&1 & }`
	reader := Command{Line: detach, Path: "/bin/sh", Args: []string{"sh", "-c", detach}, Output: r.output, UID: r.cmd.UID, GID: r.cmd.GID, Groups: r.cmd.Groups}
	run := r.exec.Start(reader, nil, discardTimeout, nil)
	<-run.Ended()
	return run.Result().OK()
}
