// Package atomicfile writes files so that a crash leaves either the old or the new content.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Write atomically and durably replaces a file, with mode 0600.
func Write(path string, content []byte) (err error) {
	defer func() { // report the target path, not the temporary file
		if p, ok := errors.AsType[*fs.PathError](err); ok {
			err = &fs.PathError{Op: p.Op, Path: path, Err: p.Err}
		}
	}()
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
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
