package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/leave"
	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/takeover"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/process/guardian/launch"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// leavingService is the daemon of a host that leaves its cluster.
type leavingService struct {
	host *leave.Host
	unit string // empty if none of our units runs the daemon
	pid  int    // 0 if it is stopped
}

func hasSystemd() bool { return setaside.Exists("/run/systemd/system") }

func isUsualRunDir(dir string) bool {
	return slices.Contains([]string{"/run/keepmesh", launch.DefaultRunDir()}, filepath.Clean(dir))
}

func findService(h *leave.Host, pid int) (leavingService, error) {
	s := leavingService{host: h, pid: pid}
	if pid != 0 && !isDaemonProcess(pid, h.RunDir) {
		return s, fmt.Errorf("the daemon in %s is not process %d of this host; run the command where the daemon runs", h.RunDir, pid)
	}
	if !hasSystemd() {
		return s, nil
	}
	unit := ownUnit() + ".service"
	isUsual := pid == 0 && h.MeshFile == config.DefaultMeshFile
	if isUsual && unit != takeover.KeepalivedUnit && serves(takeover.KeepalivedUnit) {
		return s, errors.New("keepalived is running on this host, and this command could take its file and its addresses; stop it first")
	}
	mainPID, _ := systemctl("show", "--property=MainPID", "--value", unit) // an error matches no process
	if isUsual || (pid != 0 && mainPID == strconv.Itoa(pid)) {
		s.unit = unit
	}
	return s, nil
}

// isDaemonProcess reports whether a process runs as the user of the API socket. The daemon has named it,
// and may be in another pid namespace or not be trusted.
func isDaemonProcess(pid int, runDir string) bool {
	socket := filepath.Join(runDir, client.SocketName)
	var own, process syscall.Stat_t
	if pid < 1 || syscall.Lstat(socket, &own) != nil {
		return false
	}
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, uids, _ := strings.Cut(string(text), "\nUid:")
	if _, noUID := fmt.Sscan(uids, &process.Uid); err != nil || noUID != nil {
		return false
	}
	return process.Uid == own.Uid
}

func (s *leavingService) String() string {
	if s.unit != "" {
		return s.unit
	}
	return fmt.Sprintf("the daemon (pid %d)", s.pid)
}

// stopTime covers the handover of a vote and of cloud addresses, and the stop scripts.
const stopTime = 3 * time.Minute

// stop ends the daemon, and removes the addresses that it has left, as after a crash or with -V.
func (s *leavingService) stop(ctx context.Context, w io.Writer) error {
	h := s.host
	if s.unit != "" {
		if said, err := systemctl("stop", s.unit); err != nil && s.pid != 0 {
			return fmt.Errorf("%s did not stop (%w, %s)", s.unit, err, said)
		}
		_, _ = systemctl("reset-failed", s.unit) // it fails for a unit that is not loaded
	} else if s.pid != 0 {
		if err := syscall.Kill(s.pid, syscall.SIGTERM); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("cannot stop %s: %w", s, err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, stopTime)
	defer cancel()
	for launch.Occupied(h.RunDir) || launch.IsMeshInUse(h.MeshFile) {
		if !clock.Wait(ctx, 50*time.Millisecond) {
			return fmt.Errorf("a daemon still runs in %s", h.RunDir)
		}
	}
	if s.pid != 0 {
		fmt.Fprintf(w, "%s is stopped\n", s)
	}
	return s.purge(ctx, w)
}

// purge runs as a child, because it may enter the daemon's network namespace.
func (s *leavingService) purge(ctx context.Context, w io.Writer) error {
	h := s.host
	if text, _ := activeSource(h.MeshFile, h.OwnFile, h.NodeID); !hasText(text) {
		return nil
	}
	out, err := exec.CommandContext(ctx, "/proc/self/exe", "purge", "--mesh", h.MeshFile, "--file", h.OwnFile, "--node", h.NodeID, "--run-dir", h.RunDir).CombinedOutput()
	if err != nil {
		return fmt.Errorf("cannot remove the addresses: %w, %s", err, strings.TrimSpace(string(out)))
	}
	_, err = w.Write(out)
	return err
}

func hasText(src config.Source) bool {
	text, err := src.Read(src.Main())
	return err == nil && text != ""
}

// startsWithoutFiles reports whether the unit starts at boot even without a configuration. The daemon would
// then fail every second, whereas it idles with an empty file.
func (s *leavingService) startsWithoutFiles() bool {
	return s.unit == takeover.KeepalivedUnit && setaside.Exists("/etc/sysconfig/keepalived")
}

// start runs the own file, which has only other addresses.
func (s *leavingService) start(w io.Writer) error {
	if s.unit == "" || (s.pid == 0 && !startsAtBoot(s.unit)) {
		fmt.Fprintf(w, "To run %s without a cluster, start keepmesh again.\n", termtext.Line(s.host.OwnFile))
		return nil
	}
	if said, err := systemctl("start", s.unit); err != nil {
		return fmt.Errorf("%s did not start with %s (%w, %s); see journalctl -u %[1]s", s.unit, s.host.OwnFile, err, said)
	}
	fmt.Fprintf(w, "%s runs %s without a cluster.\n", s.unit, termtext.Line(s.host.OwnFile))
	return nil
}

// containerInits are the programs that container engines put between themselves and the daemon.
var containerInits = []string{"docker-init", "podman-init", "catatonit", "tini", "dumb-init"}

// inContainer reports whether stopping the daemon would end this command too. pid is the daemon's, or 0.
func inContainer(pid int) bool {
	if hasSystemd() {
		return false
	}
	if pid == 1 || os.Getpid() == 1 || setaside.Exists("/run/.containerenv") {
		return true
	}
	first, _ := os.ReadFile("/proc/1/comm") // an unknown name matches none
	children, _ := os.ReadFile("/proc/1/task/1/children")
	return slices.Contains(containerInits, strings.TrimSpace(string(first))) && strings.TrimSpace(string(children)) == strconv.Itoa(pid)
}

func (d *departure) containerSteps() error {
	h := d.host
	removal := removalStep(d.identity(), "") + " here or on another member. Skip that on the last member, or if this is a copy of another node"
	if cluster.IsCopy(h.Mesh.DataDir) {
		removal = "Remove no member, because this node is a copy of one that keeps its vote"
	}
	fmt.Fprintf(d.out, "To take %s out of its cluster:\n"+
		"1. %s.\n"+
		"2. Stop and delete the container, or stop the daemon, so that it does not start again.\n"+
		"3. Move %s, the key and the volume of %s away, and %s if it has any of the cluster's addresses.\n"+
		"4. Run `keepmesh cluster keys rotate` on a member, and take this host out of `join` in each mesh.conf.\n",
		d.nodeName(), removal, termtext.Line(h.MeshFile), termtext.Line(h.Mesh.DataDir), termtext.Line(h.OwnFile))
	return errors.New("nothing was changed, because the daemon runs in a container or its files are read-only; follow the steps above")
}

func witnessSteps(w io.Writer, witnesses ...cluster.Witness) error {
	for _, x := range witnesses {
		removal := removalStep(storedIdentity(x.DataDir()), " --run-dir "+x.RunDir())
		switch {
		case cluster.IsCopy(x.DataDir()):
			removal = "Remove no member, because this witness is a copy of one that keeps its vote"
		case cluster.WasRemoved(x.DataDir()):
			removal = "Remove no member, because this witness has been removed already"
		}
		fmt.Fprintf(w, "To take the witness %s out of its cluster:\n"+
			"1. %s.\n"+
			"2. Run `systemctl disable --now %s`.\n"+
			"3. Move %s and %s away.\n"+
			"4. Run `keepmesh cluster keys rotate` on a member, and take this witness out of `join` in each mesh.conf.\n",
			x.Name, removal, x.Unit(), filepath.Dir(x.MeshFile()), x.DataDir())
	}
	return errors.New("no named witness was changed, because it may share this host with other daemons; follow the steps above")
}
