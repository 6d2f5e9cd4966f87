package lab

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// inNamespace runs fn on a thread inside the host's network namespace. The thread exits afterwards,
// since it must not be reused.
func inNamespace[T any](h *Host, fn func() (T, error)) (result T, err error) {
	run, err := h.running()
	if err != nil {
		return result, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked
		gone := run.init.WithHandle(func(pidfd uintptr) { err = unix.Setns(int(pidfd), unix.CLONE_NEWNET) })
		if err = cmp.Or(gone, err); err != nil {
			err = fmt.Errorf("entering the network namespace of %s: %w", h.name, err)
			return
		}
		result, err = fn()
	}()
	<-done
	return result, err
}

// InNetwork runs fn on a thread of its own, whose new sockets belong to the host. Goroutines that fn
// starts are outside the host.
func (h *Host) InNetwork(fn func() error) error {
	_, err := inNamespace(h, func() (struct{}, error) { return struct{}{}, fn() })
	return err
}

// DialContext connects from the host to an address, whose host part must be a
// literal IP address. It fits http.Transport.
func (h *Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return inNamespace(h, func() (net.Conn, error) {
		// A second family tried in parallel would be dialled by a goroutine
		// on a thread outside the namespace.
		d := net.Dialer{FallbackDelay: -1}
		return d.DialContext(ctx, network, address)
	})
}

// Listen listens for TCP in the host at a literal IP address and port.
func (h *Host) Listen(network, address string) (net.Listener, error) {
	return inNamespace(h, func() (net.Listener, error) { return net.Listen(network, address) })
}

// ListenPacket is net.ListenPacket in the host's network namespace.
func (h *Host) ListenPacket(network, address string) (net.PacketConn, error) {
	return inNamespace(h, func() (net.PacketConn, error) { return net.ListenPacket(network, address) })
}

// root returns the path of the host's file system as seen from this process. Absolute symbolic
// links in it lead out of the host, so it is only used through os.Root or for /proc.
func (h *Host) root() (string, error) {
	pid, err := h.PID()
	return "/proc/" + strconv.Itoa(pid) + "/root", err
}

// Outside returns a path by which this process can reach a file or a Unix socket of the host, such
// as a daemon's API socket. The path is valid while the host runs. Absolute symbolic links in it
// lead out of the host.
func (h *Host) Outside(name string) (string, error) {
	root, err := h.root()
	return path.Join(root, name), err
}

// inRoot runs fn on the host's file system with name relative to its root.
func (h *Host) inRoot(name string, fn func(root *os.Root, rel string) error) error {
	dir, err := h.root()
	if err != nil {
		return err
	}
	if !path.IsAbs(name) {
		return fmt.Errorf("host %s: %q is not an absolute path", h.name, name)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return fmt.Errorf("host %s: opening its file system: %w", h.name, err)
	}
	defer root.Close()
	if err := fn(root, strings.TrimPrefix(path.Clean(name), "/")); err != nil {
		return fmt.Errorf("host %s: %w", h.name, err)
	}
	return nil
}

// own reports whether a path is private to the host.
func (h *Host) own(name string) bool {
	name = path.Clean(name)
	for _, dir := range slices.Concat([]string{"/run"}, basePrivate, h.opts.Private) {
		if name != dir && within(name, dir) {
			return !within(name, underlay)
		}
	}
	return false
}

// WriteFile atomically creates or replaces a file in the host's /run, /etc, /var/lib or another
// private directory, and creates missing parent directories. Other paths are refused, since they
// belong to the machine.
func (h *Host) WriteFile(name string, mode fs.FileMode, data []byte) error {
	if !h.own(name) {
		return fmt.Errorf("host %s: %s is not in a private directory; add one to HostOptions.Private", h.name, name)
	}
	return h.inRoot(name, func(root *os.Root, rel string) error {
		if err := root.MkdirAll(path.Dir(rel), 0o755); err != nil {
			return err
		}
		temp := rel + ".lab-new"
		syscall.ForkLock.RLock() // a child that had the open file would keep it from being executed
		err := root.WriteFile(temp, data, mode)
		syscall.ForkLock.RUnlock()
		if err != nil {
			return err
		}
		if err := root.Chmod(temp, mode); err != nil { // the umask may have cleared bits
			return err
		}
		return root.Rename(temp, rel)
	})
}

// ReadFile reads a file of the host; a symbolic link to an absolute path is refused.
func (h *Host) ReadFile(name string) (data []byte, err error) {
	err = h.inRoot(name, func(root *os.Root, rel string) error {
		data, err = root.ReadFile(rel)
		return err
	})
	return data, err
}

// Remove deletes a file in one of the host's private directories.
func (h *Host) Remove(name string) error {
	if !h.own(name) {
		return fmt.Errorf("host %s: %s is not in a private directory", h.name, name)
	}
	return h.inRoot(name, func(root *os.Root, rel string) error { return root.Remove(rel) })
}
