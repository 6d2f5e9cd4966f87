// Package export replaces the operator's keepalived.conf without losing its text or a link to it.
package export

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// File describes one export.
type File struct {
	Path string // may be a symbolic link
	Copy string // an unused path for the previous text
	// Group must be able to read the new file. It is nil if only root needs to.
	Group *int
}

// content is a regular file.
type content struct {
	text     []byte
	mode     fs.FileMode
	uid, gid int
}

// Write copies the previous text, and then replaces the file atomically. It writes the target of a link,
// and replaces the link itself only if that fails. undo restores the previous state.
func (f File) Write(w io.Writer, text []byte) (undo func() error, err error) {
	if err := safepath.MkdirAll(filepath.Dir(f.Path), 0o755); err != nil {
		return nil, err
	}
	link, _ := os.Readlink(f.Path) // empty for a regular file
	target, err := resolve(f.Path)
	var previous *content
	if err == nil {
		previous, err = read(target)
	}
	if previous != nil {
		if err := previous.write(f.Copy); err != nil {
			return nil, fmt.Errorf("cannot keep a copy of %s (%w)", f.Path, err)
		}
	}
	next := f.successorOf(previous, text)
	if err == nil {
		err = next.write(target)
	}
	restore := func() error { return previous.write(target) }
	if previous == nil {
		restore = func() error { return safepath.Remove(target) }
	}
	if err != nil && link != "" {
		cause := err
		restore = func() error { return relink(f.Path, link) }
		if err = next.write(f.Path); err == nil {
			fmt.Fprintf(w, "warning: the link %s is replaced by a regular file, because its target %s cannot be written (%s). "+
				"Changes to that target no longer apply\n", termtext.Line(f.Path), termtext.Line(link), termtext.Line(cause.Error()))
		}
	} else if err == nil && link != "" {
		fmt.Fprintf(w, "%s is a link, so the configuration goes to %s\n", termtext.Line(f.Path), termtext.Line(target))
	}
	if err != nil {
		return nil, err
	}
	if previous == nil {
		fmt.Fprintf(w, "%s is written\n", termtext.Line(f.Path))
		return restore, nil
	}
	fmt.Fprintf(w, "%s is written; the previous file is %s\n", termtext.Line(f.Path), termtext.Line(f.Copy))
	return func() error {
		if err := restore(); err != nil {
			return err
		}
		return safepath.Remove(f.Copy)
	}, nil
}

// successorOf returns the new file. It keeps the previous owner, and the mode unless everybody could
// read the file, because the text may have passwords.
func (f File) successorOf(previous *content, text []byte) *content {
	next := &content{text: text, mode: 0o600, uid: os.Geteuid(), gid: os.Getegid()}
	if previous != nil {
		next.uid, next.gid = previous.uid, previous.gid
		if previous.mode&0o007 == 0 {
			next.mode = previous.mode
		}
	}
	if f.Group != nil {
		next.mode, next.gid = 0o640, *f.Group
	}
	return next
}

// read returns a regular file, or nil if there is none.
func read(path string) (*content, error) {
	f, err := safepath.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	owner, hasOwner := info.Sys().(*syscall.Stat_t)
	if !hasOwner || !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	text, err := io.ReadAll(f)
	if err != nil {
		return nil, err
	}
	return &content{text: text, mode: info.Mode().Perm(), uid: int(owner.Uid), gid: int(owner.Gid)}, nil
}

// write replaces a file or a link atomically.
func (c *content) write(path string) error {
	err := safepath.Replace(path, c.mode, func(f *os.File) error {
		_ = f.Chown(c.uid, c.gid) // some file systems have no owners
		_, err := f.Write(c.text)
		return errors.Join(err, f.Sync())
	})
	if err != nil {
		return err
	}
	dir, _ := filepath.Split(path) // Dir would resolve .. without regard to links
	return atomicfile.SyncDir(dir + ".")
}
