package api

import (
	"context"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
)

func permissionsOf(t *testing.T, path string) fs.FileMode {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Mode().Perm()
}

// The umask belongs to the whole process, so changing it for the socket would spoil the files that other
// goroutines create meanwhile. Other users must not be able to connect even for a moment.
func TestSocketGetsItsModeWithoutTheUmask(t *testing.T) {
	listen := sockets.Listen
	defer func() { sockets.Listen = listen }()
	defer unix.Umask(unix.Umask(0))
	for _, umask := range []int{0, 0o077} {
		unix.Umask(umask)
		sockets.Listen = func(ctx context.Context, c *net.ListenConfig, network, path string) (net.Listener, error) {
			l, err := listen(ctx, c, network, path)
			if during := unix.Umask(umask); during != umask {
				t.Errorf("the umask has changed from %#o to %#o", umask, during)
			}
			if first := permissionsOf(t, path); first&^0o660 != 0 {
				t.Errorf("under the umask %#o, the socket starts as %v", umask, first)
			}
			return l, err
		}
		runDir := t.TempDir()
		socket, err := ListenSocket(runDir)
		if err != nil {
			t.Fatal(err)
		}
		if got := permissionsOf(t, filepath.Join(runDir, client.SocketName)); got != 0o660 {
			t.Errorf("under the umask %#o, the socket is %v", umask, got)
		}
		socket.Close()
	}
}
