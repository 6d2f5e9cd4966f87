package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// Socket is the API's Unix socket in the run directory.
type Socket struct {
	listener net.Listener // removes the socket file when it is closed
	http     http.Server
}

// ListenSocket creates the socket. It replaces one that a dead daemon has left, and fails if
// another daemon serves it. Connections wait until Serve.
func ListenSocket(runDir string) (*Socket, error) {
	path := filepath.Join(runDir, client.SocketName)
	if c, err := net.DialTimeout("unix", path, time.Second); err == nil {
		c.Close()
		return nil, fmt.Errorf("%s is served by another daemon; give this one its own --run-dir", path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("removing a stale API socket: %w", err)
	}
	l, err := sockets.Listen(context.Background(), &net.ListenConfig{Control: limitMode}, "unix", path)
	if err != nil {
		return nil, fmt.Errorf("cannot open the API socket (%w); check that the run directory exists", err)
	}
	_ = undoUmask(path) // if this fails, only the group cannot connect
	return &Socket{listener: l}, nil
}

// socketMode lets the daemon's user and group connect.
const socketMode = 0o660

// limitMode runs before bind, which creates the file with the socket's mode less the umask (unix_bind_bsd
// in net/unix/af_unix.c). The umask cannot do that job, because all goroutines share it.
func limitMode(_, _ string, raw syscall.RawConn) error {
	var chmodErr error
	err := raw.Control(func(fd uintptr) { chmodErr = unix.Fchmod(int(fd), socketMode) })
	return errors.Join(err, chmodErr)
}

// undoUmask gives the socket's file its whole mode. It follows no link that has replaced the file.
func undoUmask(path string) error {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Chmod(fmt.Sprint("/proc/self/fd/", fd), socketMode)
}

// Serve starts serving the API in the background.
func (l *Socket) Serve(s *Server) {
	l.http = http.Server{
		Handler:           s.socketHandler(),
		ReadHeaderTimeout: 5 * time.Second,
		ConnContext:       withCredentials,
	}
	go func() { _ = l.http.Serve(l.listener) }()
}

func (s *Server) socketHandler() http.Handler {
	routes := s.routes()
	next := hideScriptOutput(validateQuery(s.withMiddleware(routes), routes))
	return link.LogPanics(s.log, withProfiles(authorizeLocal(next, routes)))
}

// Close stops serving and removes the socket. It is safe on nil.
func (l *Socket) Close() {
	if l != nil {
		_ = l.http.Close()
		_ = l.listener.Close()
	}
}

// authorizeLocal lets everyone who can open the socket read, but only root and the daemon's user write
// or see secrets.
func authorizeLocal(next http.Handler, routes *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, pattern := routes.Handler(r)
		mayHaveSecrets := strings.HasPrefix(pattern, "GET /v1/") && neededRight(pattern, r) == mayWrite
		switch {
		case isPrivileged(r):
			next.ServeHTTP(w, r.WithContext(host.WithSecrets(r.Context())))
		case r.Method != http.MethodGet:
			host.Refuse(w, http.StatusForbidden, errors.New("this user may only read; run the command as root"))
		case mayHaveSecrets:
			host.Refuse(w, http.StatusForbidden, errors.New("this may contain passwords and keys, which this user may not read; run the command as root"))
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// isPrivileged reports whether root or the daemon's user has sent a request over the socket.
func isPrivileged(r *http.Request) bool {
	cred, ok := r.Context().Value(credentialsKey{}).(*unix.Ucred)
	return ok && (cred.Uid == 0 || cred.Uid == uint32(os.Geteuid()))
}

type credentialsKey struct{}

// withCredentials stores the peer credentials of a connection in its context.
func withCredentials(ctx context.Context, c net.Conn) context.Context {
	ctx = link.WithConn(ctx, c)
	cred := sockets.Credentials(c)
	if cred == nil {
		return ctx
	}
	return context.WithValue(ctx, credentialsKey{}, cred)
}
