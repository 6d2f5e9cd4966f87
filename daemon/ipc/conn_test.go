package ipc

import (
	"errors"
	"io"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"golang.org/x/sys/unix"
)

func pair(t *testing.T, nonblock bool) (a, b *Conn) {
	t.Helper()
	fa, fb, err := Pair()
	if err != nil {
		t.Fatal(err)
	}
	ends := make([]*Conn, 2)
	for n, f := range []*os.File{fa, fb} {
		fd, err := unix.Dup(int(f.Fd()))
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
		if ends[n], err = New(fd, nonblock); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { ends[0].Close(); ends[1].Close() })
	return ends[0], ends[1]
}

func TestMessageArrivesWhole(t *testing.T) {
	a, b := pair(t, false)
	want := &Message{State: &State{Kind: Group, Name: "VG 1", From: "BACKUP", To: "MASTER", Priority: 97, Reason: "ü"}}
	if err := a.Send(want, nil); err != nil {
		t.Fatal(err)
	}
	got, file, err := b.Receive()
	if err != nil || file != nil {
		t.Fatalf("Receive: file %v, err %v", file, err)
	}
	if d := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{})); d != "" {
		t.Error(d)
	}
}

func TestMemoryFileIsPassedWithMessage(t *testing.T) {
	a, b := pair(t, false)
	f, err := Memfile("test", map[string]string{"text": strings.Repeat("x", 5<<20)})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := a.Send(&Message{Prepare: &Prepare{Gen: 7}}, f); err != nil {
		t.Fatal(err)
	}
	m, got, err := b.Receive()
	if err != nil || got == nil || m.Prepare == nil || m.Prepare.Gen != 7 {
		t.Fatalf("got %+v, file %v, err %v", m, got, err)
	}
	defer got.Close()
	for range 2 { // reads by offset, so a second reader sees the same
		var v map[string]string
		if err := ReadMemfile(got, &v); err != nil {
			t.Fatal(err)
		}
		if len(v["text"]) != 5<<20 {
			t.Errorf("read %d bytes", len(v["text"]))
		}
	}
}

func TestSendNeverWaitsForAReaderThatDoesNotRead(t *testing.T) {
	a, _ := pair(t, false)
	m := &Message{Event: &Event{Text: strings.Repeat("x", 60<<10)}}
	for range 1000 {
		if err := a.Send(m, nil); err != nil {
			if !errors.Is(err, ErrFull) {
				t.Fatalf("Send: %v", err)
			}
			return
		}
	}
	t.Fatal("1000 messages of 60 kB were accepted without a reader")
}

func TestReceiveDistinguishesEmptyFromClosed(t *testing.T) {
	a, b := pair(t, true)
	if _, _, err := b.Receive(); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("empty: %v", err)
	}
	a.Close()
	if _, _, err := b.Receive(); !errors.Is(err, io.EOF) {
		t.Errorf("gone: %v", err)
	}
}

// The guardian keeps its copies of the descriptors open, so a process's death causes no EOF.
func TestWhatADeadProcessWroteIsReadByItsPeer(t *testing.T) {
	fa, fb, err := Pair()
	if err != nil {
		t.Fatal(err)
	}
	defer fa.Close()
	defer fb.Close()
	fd, err := unix.Dup(int(fa.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	dying, err := New(fd, true)
	if err != nil {
		t.Fatal(err)
	}
	if err := dying.Send(&Message{Hello: &Hello{Boot: 1}}, nil); err != nil {
		t.Fatal(err)
	}
	dying.Close()
	peer, err := New(int(fb.Fd()), true)
	if err != nil {
		t.Fatal(err)
	}
	if m, _, err := peer.Receive(); err != nil || m.Hello == nil {
		t.Fatalf("got %+v, %v", m, err)
	}
	if _, _, err := peer.Receive(); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("after the death: %v, want EAGAIN", err)
	}
}

func TestMessageLargerThanAPacketArrives(t *testing.T) {
	a, b := pair(t, false)
	want := strings.Repeat("x", 10*MaxMessage)
	if err := a.Send(&Message{Event: &Event{Text: want}}, nil); err != nil {
		t.Fatal(err)
	}
	if m, file, err := b.Receive(); err != nil || file != nil || m.Event.Text != want {
		t.Errorf("got the file %v and the error %v, want only the same text", file, err)
	}
}

func TestOversizedMessageIsRejected(t *testing.T) {
	a, _ := pair(t, false)
	if err := a.Send(&Message{Event: &Event{Text: strings.Repeat("x", maxLarge)}}, nil); err == nil {
		t.Error("a message above maxLarge was sent")
	}
}

// The next process's socket may reuse the descriptor number of a closed one. A goroutine that still
// reads the closed socket must not receive its messages.
func TestClosedReaderDoesNotReadReusedDescriptor(t *testing.T) {
	for range 200 {
		a, b, err := Pair()
		if err != nil {
			t.Fatal(err)
		}
		fd, _ := unix.Dup(int(a.Fd()))
		closedConn, err := New(fd, false)
		if err != nil {
			t.Fatal(err)
		}
		took := make(chan *Message, 1)
		go func() { m, _, _ := closedConn.Receive(); took <- m }()
		next, err := New(int(b.Fd()), false)
		if err != nil {
			t.Fatal(err)
		}
		closedConn.Close()
		again, _ := unix.Dup(int(a.Fd())) // reuses the number
		if err := next.Send(&Message{Stop: &Stop{}}, nil); err != nil {
			t.Fatal(err)
		}
		if m := <-took; m != nil {
			t.Fatalf("descriptor %d, which was %d: the closed reader got %+v", again, fd, m)
		}
		unix.Close(again)
		a.Close()
		b.Close()
		next.poll.Close()
	}
}
