package ipvs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	moby "github.com/moby/ipvs"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// session is one socket with its state. It belongs to one goroutine.
type session struct {
	opt    *Options
	sock   socket
	open   func() (socket, error)
	family uint16 // 0: not resolved
	seq    uint32
	out    buffer
	in     []byte
	beat   func() // says that the kernel has answered
	loaded time.Time
	moby   *moby.Handle // see library
	why    error        // of the last failed attempt to load the module
}

// datagram is larger than the kernel's dumps ever are.
const datagram = 64 << 10

// loadPause is how long a failed loading of the module is not tried again.
const loadPause = time.Minute

// ready opens the socket and resolves the family, loading the module if that
// is allowed.
func (s *session) ready(ctx context.Context) error {
	if s.sock == nil {
		sock, err := s.open()
		if err != nil {
			return &Unavailable{Why: err}
		}
		s.sock = sock
	}
	if s.family != 0 {
		return nil
	}
	err := s.resolve()
	if errors.Is(err, unix.ENOENT) && s.opt.LoadModule && time.Since(s.loaded) > loadPause {
		s.loaded = time.Now()
		if s.why = s.opt.load(ctx); s.why == nil {
			err = s.resolve()
		}
	}
	if errors.Is(err, unix.ENOENT) {
		return &Unavailable{Why: cmp.Or(s.why, errors.New("the kernel does not support it"))}
	}
	return err
}

// resolve asks for the number of the family IPVS.
func (s *session) resolve() error {
	s.family = 0
	var id uint16
	name := familyName
	s.out.reset()
	s.seq++
	s.out.begin(genlIDCtrl, unix.NLM_F_ACK, s.seq, ctrlCmdGetFamily)
	(&attrs{to: &s.out}).text(ctrlAttrName, &name)
	s.out.end()
	err := s.exchange(s.seq, func(payload []byte) error {
		a := replied(payload)
		number(&a, ctrlAttrFamilyID, 2, &id)
		return nil
	}, nil)
	if err != nil {
		return err
	}
	if id == 0 {
		return unix.ENOENT
	}
	s.family = id
	return nil
}

// moved reports whether the family has another number now, or none: the module
// was loaded anew in the meantime.
func (s *session) moved() bool {
	old := s.family
	return s.resolve() != nil || s.family != old
}

// exchange sends what was written, and reads until the answer to last is
// complete. An error with the number of an earlier message goes to early.
func (s *session) exchange(last uint32, each func(payload []byte) error, early func(seq uint32, err error)) error {
	if err := s.sock.send(s.out.b); err != nil {
		return s.broken(err)
	}
	s.beat()
	if s.in == nil {
		s.in = make([]byte, datagram)
	}
	var failed error
	for {
		n, err := s.sock.receive(s.in, time.Now().Add(s.opt.Timeout))
		if err != nil {
			return s.broken(err)
		}
		s.beat()
		for r := range nlattr.Messages(s.in[:n]) {
			switch {
			case r.Type == unix.NLMSG_ERROR && r.Seq == last:
				if err := refusal(r); err != nil {
					return err
				}
				return failed
			case r.Type == unix.NLMSG_ERROR && early != nil:
				if err := refusal(r); err != nil {
					early(r.Seq, err)
				}
			case r.Seq != last:
				// a late answer to something that was given up
			case r.Type == unix.NLMSG_DONE:
				if len(r.Body) >= 4 && int32(native.Uint32(r.Body)) < 0 {
					return unix.Errno(-int32(native.Uint32(r.Body)))
				}
				return failed
			case each != nil:
				// The rest is read all the same, so that the next
				// exchange finds the socket empty.
				if err := each(r.Body); err != nil && failed == nil {
					failed = err
				}
			}
		}
	}
}

// broken closes a socket on which unknown replies may still arrive.
func (s *session) broken(err error) error {
	s.sock.close()
	s.sock = nil
	s.family = 0
	return &connError{fmt.Errorf("talking to IPVS: %w", err)}
}

// connError is an error of the connection, not an answer of the kernel.
type connError struct{ error }

func (c *connError) Unwrap() error { return c.error }

// ask sends one request and gives each answer to each. A dump ends with DONE,
// everything else with an acknowledgement. If the family has moved it asks
// again.
func (s *session) ask(cmd uint8, dump bool, fill func(*buffer), each func(payload []byte) error) error {
	for again := false; ; again = true {
		flags := uint16(unix.NLM_F_ACK)
		if dump {
			flags = unix.NLM_F_DUMP
		}
		s.out.reset()
		s.seq++
		s.out.begin(s.family, flags, s.seq, cmd)
		if fill != nil {
			fill(&s.out)
		}
		s.out.end()
		err := s.exchange(s.seq, each, nil)
		if again || !errors.Is(err, unix.ENOENT) || !s.moved() {
			return err
		}
		if s.family == 0 {
			return &Unavailable{Why: errors.New("the module ip_vs was unloaded")}
		}
	}
}

func (s *session) close() {
	if s.moby != nil {
		s.moby.Close()
	}
	if s.sock != nil {
		s.sock.close()
		s.sock = nil
	}
}
