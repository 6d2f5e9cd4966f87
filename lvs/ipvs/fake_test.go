package ipvs

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// fakeKernel replies to generic netlink as the kernel does: in message order, always with errors,
// and with acknowledgements on request. It has its own decoder, so that it does not share the
// encoder's bugs.
type fakeKernel struct {
	mu       sync.Mutex
	family   uint16 // 0: the module is not loaded
	sends    [][]byte
	requests []fakeRequest
	// refuse returns an errno and the kernel's extended error message.
	refuse func(fakeRequest) (unix.Errno, string)
	// reply returns the payloads of a dump or of a GET.
	reply func(fakeRequest) [][]byte
	// silent makes the kernel accept requests without replying.
	silent bool
	opened int
	closed int
}

type fakeRequest struct {
	typ, flags uint16
	seq        uint32
	cmd        uint8
	attrs      map[uint16]map[uint16][]byte // nested, by number
	flat       map[uint16][]byte
}

type fakeSocket struct {
	k     *fakeKernel
	queue chan []byte
}

func (k *fakeKernel) open() (socket, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.opened++
	return &fakeSocket{k, make(chan []byte, 10000)}, nil
}

func fakeAttrs(b []byte) map[uint16][]byte {
	out := map[uint16][]byte{}
	for len(b) >= 4 {
		n := int(binary.NativeEndian.Uint16(b))
		if n < 4 || n > len(b) {
			panic("an attribute's length is wrong")
		}
		out[binary.NativeEndian.Uint16(b[2:])&0x3fff] = b[4:n]
		b = b[min((n+3)/4*4, len(b)):]
	}
	return out
}

func (s *fakeSocket) send(b []byte) error {
	s.k.mu.Lock()
	defer s.k.mu.Unlock()
	b = slices.Clone(b) // the sender uses its buffer again
	s.k.sends = append(s.k.sends, b)
	for len(b) > 0 {
		n := binary.NativeEndian.Uint32(b)
		s.one(b[:n])
		b = b[n:]
	}
	return nil
}

func (s *fakeSocket) one(b []byte) {
	r := fakeRequest{
		typ: binary.NativeEndian.Uint16(b[4:]), flags: binary.NativeEndian.Uint16(b[6:]),
		seq: binary.NativeEndian.Uint32(b[8:]), cmd: b[16], flat: fakeAttrs(b[20:]), attrs: map[uint16]map[uint16][]byte{},
	}
	if r.typ != genlIDCtrl && r.typ != s.k.family {
		s.err(r, b, unix.ENOENT, "")
		return
	}
	if r.typ == genlIDCtrl {
		if s.k.family == 0 {
			s.err(r, b, unix.ENOENT, "")
			return
		}
		id := binary.NativeEndian.AppendUint16([]byte{6, 0, ctrlAttrFamilyID, 0}, s.k.family)
		s.put(genlIDCtrl, 0, r.seq, append([]byte{1, 2, 0, 0}, append(id, 0, 0)...))
		s.err(r, b, 0, "")
		return
	}
	for n, v := range r.flat {
		r.attrs[n] = fakeAttrs(v)
	}
	s.k.requests = append(s.k.requests, r)
	if s.k.silent {
		return
	}
	if s.k.refuse != nil {
		if errno, words := s.k.refuse(r); errno != 0 {
			s.err(r, b, errno, words)
			return
		}
	}
	dump := r.flags&unix.NLM_F_DUMP == unix.NLM_F_DUMP
	if s.k.reply != nil {
		for _, p := range s.k.reply(r) {
			flags := uint16(0)
			if dump {
				flags = unix.NLM_F_MULTI
			}
			s.put(s.k.family, flags, r.seq, p)
		}
	}
	if dump {
		s.put(unix.NLMSG_DONE, unix.NLM_F_MULTI, r.seq, []byte{0, 0, 0, 0})
	} else if r.flags&unix.NLM_F_ACK != 0 {
		s.err(r, b, 0, "")
	}
}

// err answers with NLMSG_ERROR, capped as the socket option asks.
func (s *fakeSocket) err(r fakeRequest, original []byte, errno unix.Errno, words string) {
	code := -int32(errno)
	p := binary.NativeEndian.AppendUint32(nil, uint32(code))
	p = append(p, original[:16]...)
	flags := uint16(unix.NLM_F_CAPPED)
	if words != "" {
		flags |= unix.NLM_F_ACK_TLVS
		p = binary.NativeEndian.AppendUint16(p, uint16(4+len(words)+1))
		p = binary.NativeEndian.AppendUint16(p, unix.NLMSGERR_ATTR_MSG)
		p = append(append(p, words...), 0)
		for len(p)%4 != 0 {
			p = append(p, 0)
		}
	}
	s.put(unix.NLMSG_ERROR, flags, r.seq, p)
}

func (s *fakeSocket) put(typ, flags uint16, seq uint32, payload []byte) {
	b := binary.NativeEndian.AppendUint32(nil, uint32(16+len(payload)))
	b = binary.NativeEndian.AppendUint16(b, typ)
	b = binary.NativeEndian.AppendUint16(b, flags)
	b = binary.NativeEndian.AppendUint32(b, seq)
	b = binary.NativeEndian.AppendUint32(b, 4711)
	s.queue <- append(b, payload...)
}

func (s *fakeSocket) receive(b []byte, deadline time.Time) (int, error) {
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case d := <-s.queue:
		return copy(b, d), nil
	case <-timer.C:
		return 0, unix.ETIMEDOUT
	}
}

func (s *fakeSocket) close() {
	s.k.mu.Lock()
	defer s.k.mu.Unlock()
	s.k.closed++
}

// cmds returns the commands received.
func (k *fakeKernel) cmds() (out []uint8) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, r := range k.requests {
		out = append(out, r.cmd)
	}
	return out
}

func connect(t *testing.T, k *fakeKernel, opt Options) (*Conn, context.Context) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	c := start(opt, k.open)
	t.Cleanup(func() { c.Close() })
	return c, ctx
}
