package operator

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
)

// spareFileName is the file in the run directory that has the state while its own file is outdated.
const spareFileName = "operator.unsaved.json"

// errSpareCopy stands for the error of the previous process, until the first retry.
var errSpareCopy = errors.New("an earlier write has failed")

// save writes the encoded state. If the disk fails, it leaves a copy that survives a restart of the
// daemon, and run retries. It returns any other error, such as a directory in the file's place. The caller
// holds writing.
func (o *Operator) save(encoded []byte) error {
	o.mu.Lock()
	file, spare := o.file, o.spareFile
	o.mu.Unlock()
	err := o.set.WriteFile(file, encoded)
	if err != nil && !isDiskFault(err) {
		return fmt.Errorf("cannot save maintenance and holds: %w", err)
	}
	if err == nil || atomicfile.WriteEvenIfFull(spare, encoded) != nil {
		_ = os.Remove(spare) // it is outdated, if it exists
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil && o.saveErr == nil {
		o.log.Warn("cannot save maintenance and holds, so a reboot would undo their last change; will retry", "err", err)
		o.wake.Ring()
	}
	o.saveErr = err
	return nil
}

func isDiskFault(err error) bool {
	return atomicfile.IsFull(err) || errors.Is(err, unix.EROFS) || errors.Is(err, unix.EIO)
}

// saveAgain retries a failed save, and reports whether the state is on disk.
func (o *Operator) saveAgain() bool {
	if o.Unsaved() == "" {
		return true
	}
	o.writing.Lock()
	defer o.writing.Unlock()
	o.mu.Lock()
	encoded, err := encode(&o.state)
	o.mu.Unlock()
	if err == nil {
		_ = o.save(encoded) // Unsaved keeps reporting the earlier error
	}
	return o.Unsaved() == ""
}

// newestCopy returns the spare file if the previous process has left one, and otherwise file.
func (o *Operator) newestCopy(file string) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, err := os.Stat(o.spareFile); err != nil {
		return file
	}
	o.saveErr = errSpareCopy
	return o.spareFile
}

// Unsaved returns a warning if the last change of maintenance or holds is not on disk, or "".
func (o *Operator) Unsaved() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.saveErr == nil {
		return ""
	}
	return o.node + " cannot save its maintenance and holds (" + o.saveErr.Error() + "). A reboot undoes their last change, unless you free some space first"
}
