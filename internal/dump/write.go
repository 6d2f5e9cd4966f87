package dump

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// mode is the mode of a dump before the umask. An exporter that runs as another user needs the
// umask keyword.
const mode = 0o666

// Write writes one dump to DIR/NAME.KIND. dir defaults to $TMPDIR or /tmp, and name to keepalived.
// state_dump_file, stats_dump_file and json_dump_file override the path. With data_use_instance the
// data dump is named NAME.NETNS_INSTANCE.data, as in keepalived.
//
// It writes a temporary file and renames it, so a reader never sees a partial dump, and a planted
// symbolic link is replaced instead of followed.
//
// An empty dump (JSON without instances) leaves the file alone.
func Write(kind ipc.DumpKind, dir, name string, c *config.Config, s *ipc.Snapshot, env Env) error {
	name = cmp.Or(name, "keepalived") + "." + string(kind)
	g := &c.Global
	switch kind {
	case ipc.DumpData:
		return save(place(dir, g.StateDumpFile, name, suffix(g)), permissions(g), func(w io.Writer) error { return Data(w, c, s, env) })
	case ipc.DumpStats:
		return save(place(dir, g.StatsDumpFile, name, ""), permissions(g), func(w io.Writer) error { return Stats(w, c, s) })
	case ipc.DumpJSON:
		return save(place(dir, g.JSONDumpFile, name, ""), permissions(g), func(w io.Writer) error { return JSON(w, c, s, env) })
	}
	return fmt.Errorf("there is no dump %q: use data, stats or json", kind)
}

// Save writes the output of Data to a file that only its owner can read.
func Save(path string, c *config.Config, s *ipc.Snapshot, env Env) error {
	return save(path, 0o600, func(w io.Writer) error { return Data(w, c, s, env) })
}

// place returns the path of a dump. wanted is the configured file, or a directory if it ends with a
// slash, and may be relative to dir. part goes before the extension, to keep different dumps apart.
func place(dir, wanted, name, part string) string {
	dir = cmp.Or(dir, tempDir())
	if strings.HasPrefix(wanted, "/") {
		dir = filepath.Dir(wanted)
	}
	if wanted != "" && !strings.HasSuffix(wanted, "/") {
		name = filepath.Base(wanted)
	}
	ext := filepath.Ext(name)
	return filepath.Join(dir, strings.TrimSuffix(name, ext)+part+ext)
}

// tempDir returns keepalived's temporary directory, which ignores a relative TMPDIR.
func tempDir() string {
	if dir := os.Getenv("TMPDIR"); filepath.IsAbs(dir) {
		return dir
	}
	return "/tmp"
}

func permissions(g *config.Global) fs.FileMode { return fs.FileMode(mode &^ g.FileMask()) }

// DataPath returns the path of a process's data dump. process is "_parent", "_check", or empty for VRRP.
func DataPath(dir string, g *config.Global, process string) string {
	return place(dir, g.StateDumpFile, "keepalived.data", process+suffix(g))
}

// WriteParent writes keepalived_parent.data, as Write does.
func WriteParent(dir string, c *config.Config, env Env) error {
	return save(DataPath(dir, &c.Global, "_parent"), permissions(&c.Global),
		func(w io.Writer) error { return Parent(w, c, env) })
}

// WriteChecks writes keepalived_check.data, as Write does. Without virtual servers keepalived has
// no checker process, so nothing is written.
func WriteChecks(dir string, c *config.Config, servers []Server, env Env) error {
	if len(c.VirtualServers) == 0 {
		return nil
	}
	return save(DataPath(dir, &c.Global, "_check"), permissions(&c.Global),
		func(w io.Writer) error { return Checks(w, c, servers, env) })
}

func suffix(g *config.Global) string {
	switch {
	case !g.DataUseInstance, g.NetNamespace == "" && g.Instance == "":
		return ""
	case g.NetNamespace != "" && g.Instance != "":
		return "." + g.NetNamespace + "_" + g.Instance
	}
	return "." + g.NetNamespace + g.Instance
}

// save writes the output of write, if any, to a temporary file and renames it to path.
func save(path string, perm fs.FileMode, write func(io.Writer) error) error {
	var content bytes.Buffer
	if err := write(&content); err != nil || content.Len() == 0 {
		return err
	}
	return fsguard.Run(filepath.Dir(path), func() error { return replaceFile(path, perm, content.Bytes()) })
}

func replaceFile(path string, perm fs.FileMode, content []byte) error {
	if st, err := os.Lstat(path); err == nil && st.IsDir() {
		return fmt.Errorf("writing the dump %s: it is a directory; move it away", path)
	}
	// Readers wait for IN_CLOSE_WRITE under the final name. It comes when the last descriptor is closed,
	// so a second one stays open across the rename.
	last := -1
	err := safepath.Replace(path, perm, func(f *os.File) (err error) {
		if _, err = f.Write(content); err == nil {
			last, err = unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		}
		return err
	})
	if last >= 0 {
		_ = unix.Close(last) // closing the first one has reported any error
	}
	if err != nil {
		return fmt.Errorf("writing the dump: %w", err)
	}
	return nil
}

// mask is what keepalived shows of a password since 2.4.0.
const mask = "********"

// Masked returns a shallow copy of a configuration with its passwords hidden.
func Masked(c *config.Config) *config.Config {
	out := *c
	out.Instances = make([]*config.Instance, len(c.Instances))
	for n, i := range c.Instances {
		if out.Instances[n] = i; i.Auth.Pass != "" {
			hidden := *i
			hidden.Auth.Pass = mask
			out.Instances[n] = &hidden
		}
	}
	if c.SSL != nil && c.SSL.Password != "" {
		hidden := *c.SSL
		hidden.Password = mask
		out.SSL = &hidden
	}
	return &out
}
