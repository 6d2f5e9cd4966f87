package restart

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// Files are the open files that a child leaves to its successor, by name.
type Files map[string]*os.File

// The names of files.
const (
	StateFile = "state" // the VRRP or the Control; it is sent last
	VotesFile = "votes" // a voter's promises, if the run directory is not in memory
)

// ProbeFile names the listening socket of a probe_listen port.
func ProbeFile(at netip.AddrPort) string { return "probe " + at.String() }

// BFDFile names the sending socket of a BFD session.
func BFDFile(session string) string { return "bfd " + session }

// FIFOFile names a notify FIFO, which stays open so that its readers get no EOF.
func FIFOFile(path string) string { return "fifo " + path }

// LifelineFiles names both ends of the script.Lifeline of a Run.
func LifelineFiles(id int) [2]string {
	return [2]string{fmt.Sprintf("lifeline %d read", id), fmt.Sprintf("lifeline %d write", id)}
}

// Add adds a duplicate of a descriptor.
func (f Files) Add(name string, fd int) error {
	dup, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("duplicating the descriptor of %s: %w", name, err)
	}
	f[name] = os.NewFile(uintptr(dup), name)
	return nil
}

// Take returns a descriptor of a file that the caller then owns, in non-blocking mode. It returns
// false if there is no such file.
func (f Files) Take(name string) (fd int, ok bool) {
	file := f[name]
	if file == nil {
		return -1, false
	}
	fd, err := unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	file.Close()
	delete(f, name)
	if err == nil {
		_ = unix.SetNonblock(fd, true) // cannot fail for an open descriptor
	}
	return fd, err == nil
}

// Close closes all files.
func (f Files) Close() {
	for _, file := range f {
		file.Close()
	}
	clear(f)
}

// SetState adds the StateFile.
func (f Files) SetState(state any) (err error) {
	f[StateFile], err = Write(state)
	return err
}

// State decodes the StateFile.
func (f Files) State(state any) error {
	if f[StateFile] == nil {
		return errors.New("no state was handed over")
	}
	return Read(f[StateFile], state)
}

// sendTimeout is how long Send waits for a receiver that is not reading.
const sendTimeout = time.Second

// Send sends each file in a HandedOver message, the StateFile last.
func (f Files) Send(to *ipc.Conn) error {
	deadline := time.Now().Add(sendTimeout)
	send := func(name string) error {
		for {
			err := to.Send(&ipc.Message{HandedOver: &ipc.HandedOver{Name: name}}, f[name])
			if !errors.Is(err, ipc.ErrFull) || time.Now().After(deadline) {
				return err
			}
			time.Sleep(time.Millisecond)
		}
	}
	for name := range f {
		if name == StateFile {
			continue
		}
		if err := send(name); err != nil {
			return err
		}
	}
	return send(StateFile)
}

// Write returns a memory file with v as JSON. The state includes keys, so it never reaches a disk.
func Write(v any) (*os.File, error) {
	fd, err := unix.MemfdCreate("keepmesh-handover", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("creating a memory file: %w", err)
	}
	file := os.NewFile(uintptr(fd), "handover")
	if err := json.NewEncoder(file).Encode(v); err != nil {
		file.Close()
		return nil, fmt.Errorf("writing the state for the restart: %w", err)
	}
	return file, nil
}

// Read decodes a file from Write, regardless of its offset.
func Read(file *os.File, v any) error {
	st, err := file.Stat()
	if err == nil {
		err = json.NewDecoder(io.NewSectionReader(file, 0, st.Size())).Decode(v)
	}
	if err != nil {
		return fmt.Errorf("reading the state of the previous process: %w", err)
	}
	return nil
}
