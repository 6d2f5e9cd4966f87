package probe

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"
)

const (
	defaultHelo = "smtpchecker.keepalived.org"
	longestLine = 4096
	mostLines   = 100 // of one reply
)

func (p *Prober) smtp(t *SMTP) outcome {
	s, o := p.dial(&t.Conn)
	if o != nil {
		return *o
	}
	defer s.end()
	return p.exchangeSMTP(s, t)
}

// exchangeSMTP reads the greeting, and sends HELO and QUIT.
func (p *Prober) exchangeSMTP(conn net.Conn, t *SMTP) outcome {
	helo := cmp.Or(t.Helo, defaultHelo)
	r := bufio.NewReaderSize(conn, longestLine)
	for _, step := range []struct {
		send, name string
		want       int // 0 takes any reply, and none where the server hangs up
	}{
		{"", "greeting", 220},
		{"HELO " + helo + "\r\n", "reply to HELO", 250},
		{"QUIT\r\n", "reply to QUIT", 0},
	} {
		p.setDeadline(conn, time.Now().Add(t.Timeout))
		var line []byte
		var err error
		if step.send != "" {
			_, err = conn.Write([]byte(step.send))
		}
		if err == nil {
			line, err = p.readSMTPReply(conn, r, t.Timeout)
		}
		if step.want == 0 && (isEOF(err) || isReset(err)) {
			break
		}
		if err != nil {
			return notReplied(err, step.name, t.Timeout)
		}
		if code, _ := smtpStatus(line); step.want != 0 && code != step.want {
			return failed(fmt.Sprintf("%s is %q, %d expected", step.name, cut(line), step.want))
		}
	}
	return passed("greeted")
}

var (
	errLongLine = fmt.Errorf("no end of line in %d bytes", longestLine)
	errNoEnd    = fmt.Errorf("no end in %d lines", mostLines)
)

func notReplied(err error, name string, limit time.Duration) outcome {
	o := broken(err, limit)
	if isEOF(err) {
		o = failed("the server closed the connection")
	}
	if o.skipped == nil {
		o.Reason = "no " + name + ": " + o.Reason
	}
	return o
}

// readSMTPReply reads one reply and returns its last line. All earlier lines have a hyphen after the
// code (RFC 5321, section 4.2.1). Each line gets the full timeout, and all together four times that,
// since some servers pause between lines to detect spammers. Anything after the reply is discarded.
func (p *Prober) readSMTPReply(conn net.Conn, r *bufio.Reader, limit time.Duration) ([]byte, error) {
	last := time.Now().Add(maxTimeouts * limit)
	for range mostLines {
		line, err := r.ReadSlice('\n')
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return nil, errLongLine
		case err != nil:
			return nil, err
		}
		if _, more := smtpStatus(line); !more {
			line = bytes.Clone(line)
			_, err := r.Discard(r.Buffered())
			return line, err
		}
		p.setDeadline(conn, earlier(last, time.Now().Add(limit)))
	}
	return nil, errNoEnd
}

// smtpStatus is the code of a line, or -1, and whether further lines follow it.
func smtpStatus(line []byte) (code int, more bool) {
	line = bytes.TrimRight(line, "\r\n")
	if len(line) < 3 || len(line) > 3 && line[3] != ' ' && line[3] != '-' {
		return -1, false
	}
	n, err := strconv.ParseUint(string(line[:3]), 10, 16)
	if err != nil {
		return -1, false
	}
	return int(n), len(line) > 3 && line[3] == '-'
}

// cut shortens bytes from the target for use in a message.
func cut(b []byte) []byte {
	b = bytes.TrimRight(b, "\r\n")
	return b[:min(len(b), 60)]
}
