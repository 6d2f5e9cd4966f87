package probe

import (
	"bytes"
	"regexp"
	"strconv"
	"sync"
)

const (
	// maxReplyHeader limits the header of a reply, with those of interim replies. curl allows 300 KiB.
	maxReplyHeader = 1 << 20
	// maxKeptLine is how much of a header line is interpreted.
	maxKeptLine = 256
)

// statusLine matches as much of a status line as curl needs.
var statusLine = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?i:HTTP)/ *\d+(?:\.\d+)?[ \t]+([1-9]\d\d)`)
})

// replyState is how far a reply has been read.
type replyState uint8

const (
	inStatusLine replyState = iota
	inHeader
	inBody
	notHTTP
	headerTooLong
)

// reply reads the response to a url check, in bounded memory. It is as lenient as curl, because
// health endpoints are often shell scripts: a bare line feed ends a line, and the end of the
// connection ends the header. HTTP_GET uses answer, which is as strict as keepalived.
type reply struct {
	expected *URL
	state    replyState
	status   int     // 0 before the status line, and again after an interim reply
	frame    framing // where the body ends
	line     []byte  // the start of the current line
	header   int     // bytes of the header so far
	body     int     // bytes of the body so far
}

// decided reports whether further data cannot change the result.
func (r *reply) decided() bool { return r.state >= inBody }

// take consumes more of the reply.
func (r *reply) take(b []byte) {
	for len(b) > 0 && !r.decided() {
		part, rest, ended := bytes.Cut(b, []byte("\n"))
		r.header += len(b) - len(rest)
		r.line = append(r.line, part[:min(len(part), maxKeptLine-len(r.line))]...)
		b = rest
		switch {
		case r.state == inStatusLine && !mayStartHTTP(r.line):
			r.state = notHTTP
		case r.header > maxReplyHeader:
			r.state = headerTooLong
		case ended:
			r.endLine()
		}
	}
	if r.state == inBody {
		r.body += len(b)
		r.frame.take(b)
	}
}

// mayStartHTTP reports whether a partial line can become a status line or an empty line.
func mayStartHTTP(line []byte) bool {
	const prefix = "HTTP/"
	n := min(len(line), len(prefix))
	return bytes.EqualFold(line[:n], []byte(prefix[:n])) || string(line) == "\r"
}

func (r *reply) endLine() {
	line := r.line
	r.line = r.line[:0]
	empty := len(line) == 0 || line[0] == '\r'
	switch {
	case r.state == inStatusLine && empty:
	case r.state == inStatusLine:
		r.readStatus(line)
	case !empty:
		r.readField(line)
	case r.isInterim():
		r.state, r.status, r.frame = inStatusLine, 0, framing{}
	default:
		r.state = inBody
	}
}

func (r *reply) readStatus(line []byte) {
	match := statusLine().FindSubmatch(line)
	if match == nil {
		r.state = notHTTP
		return
	}
	r.status, _ = strconv.Atoi(string(match[1])) // three digits
	r.state, r.frame = inHeader, framed(nil, r.status)
}

func (r *reply) readField(line []byte) {
	if f := framed(line, r.status); f.declared && r.frame.chunks == nil {
		r.frame = f
	}
}

// isInterim reports whether another status follows (RFC 9110, section 15.2) and matters.
func (r *reply) isInterim() bool {
	return r.status < 200 && r.status != 101 && !r.expected.accepts(r.status)
}

// closed takes the end of the connection.
func (r *reply) closed() {
	if r.state == inStatusLine && len(r.line) > 0 {
		r.endLine()
	}
	if r.state == inHeader {
		r.state = inBody
	}
}

// judge returns the result of a reply that is decided.
func (r *reply) judge() outcome {
	status := "status " + strconv.Itoa(r.status)
	switch {
	case r.state == notHTTP:
		return failed("not an HTTP response")
	case r.state == headerTooLong:
		return failed("the response header is too long")
	case r.expected.accepts(r.status):
		return passed(status)
	case r.status/100 == 3 && len(r.expected.Status) == 0:
		return failed(status + ", a redirect (accept it with status_code 200-399)")
	}
	return failed(status)
}
