// Package atomicfile writes files so that a crash leaves either the old or the new content.
package atomicfile

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// Write atomically and durably replaces a file, with mode 0600.
func Write(path string, content []byte) error { return WriteWithMode(path, content, 0o600) }

// WriteWithMode is Write for a file with another mode. The umask does not apply.
func WriteWithMode(path string, content []byte, mode fs.FileMode) error {
	err := safepath.Replace(path, mode, func(f *os.File) error {
		_, err := f.Write(content)
		return errors.Join(err, f.Sync())
	})
	if err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteEvenIfFull is Write for a small text that may end in blanks, such as JSON. On a full disk it
// overwrites the existing file, whose blocks are allocated already. A crash during that write may
// damage the file, so its reader must cope with that.
func WriteEvenIfFull(path string, text []byte) error {
	err := Write(path, text)
	if IsFull(err) && overwrite(path, text) == nil {
		return nil
	}
	return err
}

// IsFull reports whether an error means that a disk or a quota is full.
func IsFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// overwrite replaces the text of a file in place. It first extends the file with blanks, so that a
// lack of space leaves the old text intact.
func overwrite(path string, text []byte) error {
	f, err := safepath.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	blanks := func(count int) []byte { return bytes.Repeat([]byte{' '}, max(count, 0)) }
	size := int(info.Size())
	if _, err := f.WriteAt(blanks(len(text)-size), info.Size()); err != nil {
		return err
	}
	if _, err := f.WriteAt(slices.Concat(text, blanks(size-len(text))), 0); err != nil {
		return err
	}
	return f.Sync()
}

// SyncDir flushes a directory's entries to disk. File systems that do not need this return
// EINVAL, which is ignored (vfs_fsync_range in fs/sync.c).
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := dir.Sync(); !errors.Is(err, unix.EINVAL) {
		return err
	}
	return nil
}
