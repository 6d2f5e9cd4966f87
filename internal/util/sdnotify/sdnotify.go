// Package sdnotify reports the daemon's state to the service manager with the datagrams of
// sd_notify(3), on the socket that NOTIFY_SOCKET names.
//
// Without NOTIFY_SOCKET every call does nothing and returns nil. No call blocks: if the manager's
// queue is full, the call returns an error for the caller to log.
//
// A Notifier is safe for concurrent use.
package sdnotify

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Variable is the environment variable with the socket's address: a path, or
// an abstract name after `@`.
const Variable = "NOTIFY_SOCKET"

// Notifier sends to one socket. The nil Notifier sends nothing.
type Notifier struct {
	addr *unix.SockaddrUnix
}

// FromEnv reads NOTIFY_SOCKET and removes it from the environment, so that no
// child mistakes it for its own. It returns nil, nil without the variable. The
// error names an address that is neither a path nor abstract.
func FromEnv() (*Notifier, error) {
	addr := os.Getenv(Variable)
	if addr == "" {
		return nil, nil
	}
	if err := os.Unsetenv(Variable); err != nil {
		return nil, err
	}
	return New(addr)
}

// New returns a Notifier for the socket at addr, which is a path or an abstract name that starts
// with @.
func New(addr string) (*Notifier, error) {
	if len(addr) < 2 || addr[0] != '/' && addr[0] != '@' {
		return nil, fmt.Errorf("%s=%q: want a path or @name; unset it to run without a service manager", Variable, addr)
	}
	// Package unix treats a leading @ as an abstract name.
	return &Notifier{addr: &unix.SockaddrUnix{Name: addr}}, nil
}

// Ready reports that startup or a reload has finished.
func (n *Notifier) Ready() error { return n.Send("READY=1") }

// Status sets the line that `systemctl status` shows.
func (n *Notifier) Status(text string) error {
	return n.Send("STATUS=" + strings.ReplaceAll(text, "\n", " "))
}

// Reloading reports that a reload has begun; Ready reports its end. It includes the current
// CLOCK_MONOTONIC time, which Type=notify-reload requires.
func (n *Notifier) Reloading() error {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		return err
	}
	return n.Send("RELOADING=1", "MONOTONIC_USEC="+strconv.FormatInt(ts.Nano()/1000, 10))
}

// Stopping reports that the daemon is shutting down and may need the given time, regardless of the
// unit's TimeoutStopSec.
func (n *Notifier) Stopping(within time.Duration) error {
	return n.Send("STOPPING=1", "EXTEND_TIMEOUT_USEC="+strconv.FormatInt(within.Microseconds(), 10))
}

// Send sends assignments such as "READY=1" in one datagram. It does nothing on a nil Notifier.
func (n *Notifier) Send(assignments ...string) error {
	if n == nil {
		return nil
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.Sendto(fd, []byte(strings.Join(assignments, "\n")), unix.MSG_NOSIGNAL, n.addr); err != nil {
		return fmt.Errorf("notifying the service manager at %s: %w", n.addr.Name, err)
	}
	return nil
}
