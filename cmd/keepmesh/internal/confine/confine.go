// Package confine prepares a witness to run as its own unprivileged user. It runs as root before each
// start of keepmesh-witness@.service.
//
// A witness can replace the files in its directories. Paths are therefore taken only from a mesh.conf that
// belongs to root, and nothing is done while an unprivileged witness runs.
package confine

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
)

const (
	userPrefix            = "keepmesh-w-" // as in User= of keepmesh-witness@.service
	maxUserLength         = 31            // the limit of systemd-sysusers
	firstUnprivilegedPort = 1024
)

// Witness creates the user of the named witness, and gives it the witness's files. It writes notes for
// the operator to out.
func Witness(name string, out io.Writer) error {
	if !config.IsMeshName(name) {
		return fmt.Errorf("%q is not the name of a witness", name)
	}
	w := &cluster.Witness{Name: name}
	configDir := filepath.Dir(w.MeshFile())
	mainPID, err := run("systemctl", "show", "--property=MainPID", "--value", w.Unit())
	if err != nil {
		return err
	}
	isRunning := mainPID != "0"
	if isRunning && !belongsToRoot(configDir+"/.") {
		return nil
	}
	if err := CheckHost(); err != nil {
		return err
	}
	usualDirs := []string{configDir, w.DataDir(), w.RunDir()}
	dirs := slices.Clone(usualDirs)
	var settings []string
	user := userName(name)
	if user != userPrefix+name {
		settings = append(settings, "User="+user)
	}
	if file := readTrusted(w.MeshFile()); file != nil {
		if dataDir := filepath.Clean(file.mesh.DataDir); !isInside(dataDir, dirs...) {
			if !file.names(file.mesh.DataDir) || slices.ContainsFunc(dirs, func(dir string) bool { return isInside(dir, dataDir) }) {
				return fmt.Errorf("%s names no data_dir that only this witness uses; stop the witness, move its data from %s to %s, and set data_dir to that", file.path, dataDir, w.DataDir())
			}
			dirs = append(dirs, dataDir)
			settings = append(settings, fmt.Sprintf("BindPaths=%q", strings.ReplaceAll(dataDir, "%", "%%")))
		}
		if hasPrivilegedPort(file.mesh) {
			settings = append(settings, "CapabilityBoundingSet=CAP_NET_BIND_SERVICE", "AmbientCapabilities=CAP_NET_BIND_SERVICE")
		}
		if err := file.importKeys(dirs, out); err != nil {
			return err
		}
	}
	uid, gid, err := ensureUser(user, name)
	if err != nil {
		return err
	}
	hasMounts, err := hasMountNamespaces(run)
	if err != nil && isRunning {
		return err // it must not be stopped for a unit that may not start
	}
	if err != nil {
		fmt.Fprintf(out, "warning: %v\n", err)
	} else if !hasMounts {
		fmt.Fprintf(out, "warning: %s\n", unconfinedNote(name, user))
		settings = append(settings, settingsWithoutMounts(name, user)...)
		if err := openParents(usualDirs); err != nil {
			return err
		}
	}
	if err := writeDropIn(w.Unit(), settings); err != nil {
		return err
	}
	if isRunning {
		return nil // it runs as root, and keeps its files until the next start
	}
	if err := os.MkdirAll(w.RunDir(), 0o755); err != nil {
		return err
	}
	for _, dir := range dirs {
		if err := giveDirectory(dir, w.MeshFile(), uid, gid); err != nil {
			return fmt.Errorf("cannot give %s to the user %s: %w", dir, user, err)
		}
	}
	return nil
}

// CheckHost refuses a host on which another user could redirect the directories of witnesses.
func CheckHost() error {
	for _, dir := range []string{filepath.Dir(config.DefaultMeshFile), config.DefaultDataDir, "/run/keepmesh"} {
		if _, err := os.Stat(dir); err == nil && !belongsToRoot(dir+"/.") {
			return fmt.Errorf("%s does not belong to root, as with the drop-in unprivileged.conf, so its owner could replace a witness's files; run the witness on another host", dir)
		}
	}
	return nil
}

// userName returns the user of a witness. A name that a user cannot have is replaced by its hash.
func userName(witness string) string {
	user := userPrefix + witness
	if len(user) <= maxUserLength && !strings.Contains(user, ".") {
		return user
	}
	hash := sha256.Sum256([]byte(witness))
	return fmt.Sprintf("%s%x", userPrefix, hash[:8])
}

// ensureUser returns the IDs of a witness's user, which it creates if necessary.
func ensureUser(user, witness string) (uid, gid int, err error) {
	if _, err := idOf("-u", user); err != nil {
		if _, err := run("systemd-sysusers", "--inline", fmt.Sprintf(`u %s - "keepmesh witness %s"`, user, witness)); err != nil {
			return 0, 0, fmt.Errorf("%w; create the user with `useradd --system --user-group %s`", err, user)
		}
	}
	if uid, err = idOf("-u", user); err != nil {
		return 0, 0, err
	}
	gid, err = idOf("-g", user)
	return uid, gid, err
}

// idOf returns the number that id(1) prints. Unlike os/user in a static binary, that program uses NSS, as systemd does.
func idOf(option, user string) (int, error) {
	said, err := run("id", option, user)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(said)
}

func hasPrivilegedPort(m *config.Mesh) bool {
	ports := []uint16{uint16(m.Port), m.HTTPListen.Port(), m.MetricsListen.Port()}
	return slices.ContainsFunc(ports, func(port uint16) bool { return port > 0 && port < firstUnprivilegedPort })
}

// writeDropIn gives a unit the settings that its template cannot express. A pending start uses them.
func writeDropIn(unit string, settings []string) error {
	path := "/run/systemd/system/" + unit + ".d/00-keepmesh.conf"
	text := "# Written by keepmesh-setup-witness@.service.\n[Service]\n" + strings.Join(settings, "\n") + "\n"
	previous, err := os.ReadFile(path)
	if string(previous) == text || (err != nil && len(settings) == 0) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := atomicfile.WriteWithMode(path, []byte(text), 0o644); err != nil {
		return err
	}
	_, err = run("systemctl", "daemon-reload")
	return err
}

// giveDirectory creates a directory if necessary, and changes the owner of all that is in it. It follows
// no link inside. meshFile keeps its owner, and becomes readable for the group.
func giveDirectory(dir, meshFile string, uid, gid int) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	// With the slash, dir itself may be a link to another disk.
	return filepath.WalkDir(dir+"/", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Type() == fs.ModeSymlink {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		// Files that need no change are skipped, because their disk may have become read-only.
		st, _ := info.Sys().(*syscall.Stat_t)
		if path != meshFile && int(st.Uid) != uid {
			return os.Lchown(path, uid, gid)
		}
		if path == meshFile && info.Mode()&0o004 == 0 {
			return errors.Join(os.Lchown(path, -1, gid), os.Chmod(path, 0o640))
		}
		return nil
	})
}

// rootUID is a variable for tests that do not run as root.
var rootUID uint32

// belongsToRoot reports whether root owns a file, or a link itself.
func belongsToRoot(path string) bool {
	var st syscall.Stat_t
	return syscall.Lstat(path, &st) == nil && st.Uid == rootUID
}

// isInside reports whether a path is one of dirs, or below one.
func isInside(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		relative, err := filepath.Rel(dir, path)
		return err == nil && filepath.IsLocal(relative)
	})
}

// run returns the output of a program.
func run(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).CombinedOutput()
	said := strings.TrimSpace(string(out))
	if err != nil {
		return "", fmt.Errorf("%s failed (%w, %s)", program, err, said)
	}
	return said, nil
}
