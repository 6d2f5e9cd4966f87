package consensus

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"unsafe"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// prefetch reads the pages of the file that are not in memory. bbolt would get them by page faults,
// and a fault that waits for a hung disk blocks the garbage collector and with it the whole process.
// A read blocks only its caller. The caller holds s.mu.
func (s *boltStore) prefetch() error {
	if s.used > int64(len(s.window)) {
		return nil // closed, or written before capability 6 and not shrunk yet
	}
	pageSize := os.Getpagesize()
	resident := make([]byte, (int(s.used)+pageSize-1)/pageSize)
	// A network file system may drop its cache when a read finds that the file has changed.
	for range 3 {
		if !findResident(s.window[:s.used], resident) {
			break // the store works without it
		}
		complete := true
		for first := 0; first < len(resident); first++ {
			end := first
			for end < len(resident) && resident[end]&1 == 0 {
				end++
			}
			if end == first {
				continue
			}
			complete = false
			if _, err := io.Copy(io.Discard, io.NewSectionReader(s.file, int64(first*pageSize), int64((end-first)*pageSize))); err != nil {
				return err
			}
			first = end
		}
		if complete {
			break
		}
	}
	return nil
}

// findResident sets the lowest bit for each page of a mapping that is in memory. It reports whether
// the kernel could tell.
func findResident(mapping, pages []byte) bool {
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(unsafe.SliceData(mapping))), uintptr(len(mapping)), uintptr(unsafe.Pointer(unsafe.SliceData(pages))))
	return errno == 0
}

// shrink replaces a file above a size by a copy without its free pages, which bbolt never returns.
// After a failure, as on a full disk, the file stays as it is. No operation may be running.
func (s *boltStore) shrink(above int64) {
	free := int64(s.db.Stats().FreePageN * s.db.Info().PageSize)
	if s.used <= above || free < s.used/2 {
		return
	}
	path := s.path + ".new"
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return
	}
	small, err := openBolt(path)
	if err != nil {
		return
	}
	// Both files stay locked across the rename.
	if err = small.copyFrom(s); err == nil {
		err = os.Rename(path, s.path)
	}
	if err != nil {
		_ = errors.Join(small.Close(), os.Remove(path))
		return
	}
	if dir, err := os.Open(filepath.Dir(path)); err == nil {
		_ = errors.Join(dir.Sync(), dir.Close()) // if the disk fails, so does the next write
	}
	_ = s.Close()
	s.db, s.file, s.window, s.used = small.db, small.file, small.window, small.used
}

func (s *boltStore) copyFrom(from *boltStore) error {
	for _, name := range []string{logBucket, stableBucket} {
		// The source's values must stay valid until the copy is committed.
		err := from.view(name, func(source *bbolt.Bucket) error {
			return s.update(name, func(b *bbolt.Bucket) error { return source.ForEach(b.Put) })
		})
		if err != nil {
			return err
		}
	}
	return nil
}
