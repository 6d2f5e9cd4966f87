package agentx

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

type session struct {
	agent  *Agent
	conn   net.Conn
	id     uint32
	packet uint32
	writes sync.Mutex           // guards conn's writing side and packet
	sets   map[uint32][]VarBind // by transaction: tested, not yet cleaned up
}

func (s *session) read() (*PDU, error) {
	b := make([]byte, headerSize, 512)
	if _, err := io.ReadFull(s.conn, b); err != nil {
		return nil, err
	}
	n, err := payloadSize(b)
	if err != nil {
		return nil, err
	}
	b = append(b, make([]byte, n)...)
	if _, err := io.ReadFull(s.conn, b[headerSize:]); err != nil {
		return nil, err
	}
	return Decode(b)
}

func (s *session) write(p *PDU) error {
	s.conn.SetWriteDeadline(time.Now().Add(ioTimeout))
	if _, err := s.conn.Write(p.Encode()); err != nil {
		return fmt.Errorf("writing to the master agent: %w", err)
	}
	return nil
}

// send numbers and sends a request.
func (s *session) send(p *PDU) error {
	s.writes.Lock()
	defer s.writes.Unlock()
	s.packet++
	p.Session, p.Packet = s.id, s.packet
	return s.write(p)
}

// call sends a request and waits for the response, serving the master agent's requests in the
// meantime.
func (s *session) call(p *PDU) (*PDU, error) {
	if err := s.send(p); err != nil {
		return nil, err
	}
	s.conn.SetReadDeadline(time.Now().Add(ioTimeout))
	for {
		in, err := s.read()
		if err != nil {
			return nil, fmt.Errorf("waiting for the master agent's response: %w", err)
		}
		if in.Kind == Response && in.Packet == p.Packet {
			return in, nil
		}
		if err := s.answer(in); err != nil {
			return nil, err
		}
	}
}

func (s *session) open() error {
	opt := &s.agent.opt
	r, err := s.call(&PDU{Kind: Open, Timeout: 5, ID: opt.ID, Text: opt.Description})
	if err != nil {
		return err
	}
	if r.Error != NoError {
		return fmt.Errorf("the master agent refused the session (error %d)", r.Error)
	}
	s.id = r.Session
	for _, root := range opt.Subtrees {
		r, err := s.call(&PDU{Kind: Register, Priority: priority, ID: root})
		if err != nil {
			return err
		}
		switch r.Error {
		case NoError:
		case DuplicateRegister:
			opt.Log.Warn("SNMP: another subagent already serves this subtree; is a second keepmesh or keepalived connected?", "subtree", root.String())
		default:
			opt.Log.Warn("SNMP: the master agent refused a subtree", "subtree", root.String(), "error", int(r.Error))
		}
	}
	for _, c := range opt.Capabilities {
		if _, err := s.call(&PDU{Kind: AddAgentCaps, ID: c.ID, Text: c.Text}); err != nil {
			return err
		}
	}
	return nil
}

// sendLoop sends notifications and pings, and closes the session at the end.
func (s *session) sendLoop(ctx context.Context, done <-chan struct{}) {
	ping := time.NewTicker(s.agent.opt.Ping)
	defer ping.Stop()
	for {
		var err error
		select {
		case n := <-s.agent.notices:
			err = s.notify(n)
		case <-ping.C:
			err = s.send(&PDU{Kind: Ping})
		case <-done:
			return
		case <-ctx.Done():
			for err == nil { // flush the queued notifications
				select {
				case n := <-s.agent.notices:
					err = s.notify(n)
					continue
				default:
				}
				break
			}
			const shutdown = 5 // RFC 2741, 6.2.2
			_ = s.send(&PDU{Kind: Close, Reason: shutdown})
			s.conn.Close()
			return
		}
		if err != nil {
			s.conn.Close() // ends serve
			return
		}
	}
}

var sysUpTime = OID{1, 3, 6, 1, 2, 1, 1, 3, 0}

// notify sends a notification with its original time.
func (s *session) notify(n notice) error {
	if time.Since(n.at) > maxNoticeAge {
		return nil
	}
	up := uint64(n.at.Sub(s.agent.begun) / (10 * time.Millisecond))
	all := append([]VarBind{{Name: sysUpTime, Type: TimeTicks, Number: up}}, n.vars...)
	return s.send(&PDU{Kind: Notify, Vars: all})
}

func (s *session) serve() error {
	for {
		// The master agent replies to pings, so a longer silence means that it hangs.
		s.conn.SetReadDeadline(time.Now().Add(s.agent.opt.Ping + ioTimeout))
		in, err := s.read()
		if err != nil {
			return err
		}
		if err := s.answer(in); err != nil {
			return err
		}
	}
}

func (s *session) answer(in *PDU) error {
	out := &PDU{Kind: Response, Session: in.Session, Transaction: in.Transaction, Packet: in.Packet}
	h := s.agent.opt.Handler
	switch in.Kind {
	case Response:
		if in.Error == NotOpen {
			return errors.New("the master agent no longer knows the session")
		}
		return nil
	case Close:
		return io.EOF
	case CleanupSet:
		delete(s.sets, in.Transaction)
		return nil // it needs no response
	case Get:
		for _, r := range in.Ranges {
			out.Vars = append(out.Vars, VarBind{r.Start, h.Get(r.Start)})
		}
	case GetNext:
		for _, r := range in.Ranges {
			out.Vars = append(out.Vars, next(h, r))
		}
	case GetBulk:
		out.Vars = bulk(h, in)
	case TestSet:
		code, at := h.Test(in.Vars)
		if out.Error = code; code != NoError {
			out.Index = uint16(at + 1)
		} else {
			s.sets[in.Transaction] = in.Vars
		}
	case CommitSet:
		out.Error = h.Commit(s.sets[in.Transaction])
	case UndoSet: // committed changes are not undone, as in keepalived
	case Open, Register, Notify, Ping, AddAgentCaps:
		out.Error = ParseError // a master sends none of these
	}
	s.writes.Lock()
	defer s.writes.Unlock()
	return s.write(out)
}

func next(h Handler, r SearchRange) VarBind {
	if v, ok := h.Next(r.Start, r.Include, r.End); ok {
		return v
	}
	return VarBind{r.Start, Value{Type: EndOfMIBView}}
}

// maxAnswer limits the variables in one response; the master agent asks again for the rest.
const maxAnswer = 1000

// bulk answers a GetBulk (RFC 2741, 7.2.3.3).
func bulk(h Handler, in *PDU) (out []VarBind) {
	single := min(int(in.NonRepeat), len(in.Ranges))
	for _, r := range in.Ranges[:single] {
		out = append(out, next(h, r))
	}
	repeated := in.Ranges[single:]
	for range in.MaxRepeat {
		if len(repeated) == 0 || len(out) >= maxAnswer {
			break
		}
		ended := true
		for i := range repeated {
			v := next(h, repeated[i])
			out = append(out, v)
			ended = ended && v.Type == EndOfMIBView
			repeated[i] = SearchRange{Start: v.Name, End: repeated[i].End}
		}
		if ended {
			break
		}
	}
	return out
}
