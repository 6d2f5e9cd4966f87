package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// openTerminal returns both ends of a pseudo-terminal.
func openTerminal(t *testing.T) (user, program *os.File) {
	t.Helper()
	user = script.Must(os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0))
	script.Check(unix.IoctlSetPointerInt(int(user.Fd()), unix.TIOCSPTLCK, 0))
	number := script.Must(unix.IoctlGetInt(int(user.Fd()), unix.TIOCGPTN))
	program = script.Must(os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0))
	t.Cleanup(func() {
		user.Close()
		program.Close()
	})
	return user, program
}

func TestPromptHasEditingAndHistory(t *testing.T) {
	const up, left = "\x1b[A", "\x1b[D"
	user, program := openTerminal(t)
	mode := func() unix.Termios { return *script.Must(unix.IoctlGetTermios(int(program.Fd()), unix.TCGETS)) }
	usual, e := mode(), newEditor(program, io.Discard)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, step := range [][2]string{{"cut l1" + left + "b\r", "cut lb1"}, {"\r", ""}, {up + "\r", "cut lb1"}, {"\x1b[200~status\r", "status"}, {"\x1b[201~help\r", "help"}} {
		script.Must(user.WriteString(step[0]))
		if line, err := e.read(ctx); line != step[1] || err != nil || mode() != usual {
			t.Fatalf("%q: got %q, %v, and the mode %+v", step[0], line, err, mode())
		}
	}

	// Ctrl-D is typed while a command runs.
	script.Must(user.WriteString("\x04"))
	script.Must(unix.Poll([]unix.PollFd{{Fd: int32(program.Fd()), Events: unix.POLLIN}}, 0)) // flushes the kernel's queue
	if _, err := e.read(ctx); !errors.Is(err, io.EOF) {
		t.Errorf("Ctrl-D: %v", err)
	}

	cancel()
	if _, err := newEditor(program, io.Discard).read(ctx); err == nil || mode() != usual {
		t.Errorf("after an interrupt: %v, and the mode %+v", err, mode())
	}
}
