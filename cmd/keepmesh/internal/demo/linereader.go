package demo

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"strings"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

const promptText = "playground> "

// lineReader prints the prompt and reads one line. At the end of the input, the error is io.EOF. After ctx has
// ended, it must not be used again.
type lineReader interface {
	read(ctx context.Context) (string, error)
}

// newLineReader returns an editor if both the standard input and out are a capable terminal.
func newLineReader(out io.Writer) lineReader {
	screen, isFile := out.(*os.File)
	if isFile && term.IsTerminal(int(screen.Fd())) && terminalMode() != nil && os.Getenv("TERM") != "dumb" {
		return newEditor(os.Stdin, screen)
	}
	return plainReader{bufio.NewScanner(os.Stdin), out}
}

type readResult struct {
	line string
	err  error
}

// inBackground runs a read that cannot be cancelled.
func inBackground(read func() (string, error)) <-chan readResult {
	done := make(chan readResult, 1)
	go func() {
		line, err := read()
		done <- readResult{line, err}
	}()
	return done
}

type plainReader struct {
	lines *bufio.Scanner
	out   io.Writer
}

func (r plainReader) read(ctx context.Context) (string, error) {
	if _, err := io.WriteString(r.out, promptText); err != nil {
		return "", err
	}
	select {
	case <-ctx.Done():
		return "", ctx.Err()
	case result := <-inBackground(r.scan):
		return result.line, result.err
	}
}

func (r plainReader) scan() (string, error) {
	if !r.lines.Scan() {
		return "", cmp.Or(r.lines.Err(), io.EOF)
	}
	return r.lines.Text(), nil
}

// editor reads lines with editing and history. Between two reads, the terminal has its usual mode.
type editor struct {
	keys     *keyboard
	terminal *term.Terminal
}

func newEditor(in *os.File, out io.Writer) *editor {
	keys := &keyboard{file: in}
	terminal := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{keys, out}, promptText)
	terminal.History = commandHistory{terminal.History}
	return &editor{keys, terminal}
}

func (e *editor) read(ctx context.Context) (string, error) {
	fd := int(e.keys.file.Fd())
	usual, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil {
		return "", err
	}
	changes := make(chan os.Signal, 2)
	signal.Notify(changes, unix.SIGWINCH, unix.SIGCONT) // a shell resets the mode of a stopped job
	defer signal.Stop(changes)
	defer func() { _ = unix.IoctlSetTermios(fd, unix.TCSETS, usual) }() // it fails only after a hangup
	if err := e.setUp(fd, *usual); err != nil {
		return "", err
	}
	e.keys.typedAhead, _ = unix.IoctlGetInt(fd, unix.TIOCINQ) // 0 after an error
	done := inBackground(e.terminal.ReadLine)
	for {
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case result := <-done:
			if errors.Is(result.err, term.ErrPasteIndicator) { // the whole line was pasted
				return result.line, nil
			}
			return result.line, result.err
		case change := <-changes:
			_ = e.setUp(fd, *usual) // the pending read reports a lost terminal
			if change == unix.SIGCONT {
				_, _ = e.terminal.Write(nil) // redraws the line
			}
		}
	}
}

// setUp passes the terminal's size to the editor, and turns off the kernel's editing. Unlike in raw mode, Ctrl-C
// and Ctrl-Z still send signals.
func (e *editor) setUp(fd int, mode unix.Termios) error {
	if columns, rows, err := term.GetSize(fd); err == nil && columns > 0 {
		if err := e.terminal.SetSize(columns, rows); err != nil {
			return err
		}
	}
	mode.Lflag &^= unix.ICANON | unix.ECHO
	mode.Cc[unix.VMIN], mode.Cc[unix.VTIME] = 1, 0
	return unix.IoctlSetTermios(fd, unix.TCSETS, &mode)
}

// keyboard reads one byte at a time, so that the next line is left for a command that asks a question. An
// unfinished escape sequence of over 256 bytes fills the editor's buffer, which then spins until Ctrl-C.
type keyboard struct {
	file *os.File
	// typedAhead counts the unread bytes that arrived in the usual mode, in which the kernel stores Ctrl-D as NUL.
	typedAhead int
}

func (k *keyboard) Read(p []byte) (int, error) {
	const ctrlD = 4
	n, err := k.file.Read(p[:min(len(p), 1)])
	if n == 1 && k.typedAhead > 0 {
		k.typedAhead--
		p[0] = cmp.Or(p[0], ctrlD)
	}
	return n, err
}

// commandHistory leaves out empty lines and immediate repeats.
type commandHistory struct{ term.History }

func (h commandHistory) Add(line string) {
	isRepeat := h.Len() > 0 && h.At(0) == line
	if strings.TrimSpace(line) != "" && !isRepeat {
		h.History.Add(line)
	}
}
