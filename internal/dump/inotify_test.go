package dump

import (
	"bytes"
	"testing"

	"golang.org/x/sys/unix"
)

func TestDumpIsClosedUnderItsFinalName(t *testing.T) {
	dir := t.TempDir()
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_CLOSE_WRITE); err != nil {
		t.Fatal(err)
	}
	if err := replaceFile(dir+"/keepalived.json", 0o600, []byte("[]")); err != nil {
		t.Fatal(err)
	}
	const timeoutMS = 10_000 // a process that another test forks may hold the descriptor for a moment
	unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, timeoutMS)
	event := make([]byte, 4096)
	unix.Read(fd, event)
	if name, _, _ := bytes.Cut(event[unix.SizeofInotifyEvent:], []byte{0}); string(name) != "keepalived.json" {
		t.Errorf("got the event for %q, want keepalived.json", name)
	}
}
