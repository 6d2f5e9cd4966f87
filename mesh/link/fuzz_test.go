package link

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

// recordedConn reads a fixed input and records the output.
type recordedConn struct {
	net.Conn // other methods panic
	in       io.Reader
	out      bytes.Buffer
}

func (c *recordedConn) Read(b []byte) (int, error)  { return c.in.Read(b) }
func (c *recordedConn) Write(b []byte) (int, error) { return c.out.Write(b) }
func (c *recordedConn) Close() error                { return nil }
func (c *recordedConn) SetDeadline(time.Time) error { return nil }

// Whatever a host sends on the Join protocol, it gets the CA and at most one well-formed reply, and
// a rejected host gets no body.
func FuzzJoinProtocol(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x02{}"))
	f.Add([]byte("\x00\x00\x00\x03\xff\"\n"))
	f.Add([]byte("\xff\xff\xff\xff"))
	id, err := OpenIdentity(IdentityConfig{Cluster: "edge", Name: "lb1", DataDir: f.TempDir(), Key: keyA})
	if err != nil {
		f.Fatal(err)
	}
	l := &Listener{identity: id}
	f.Fuzz(func(t *testing.T, in []byte) {
		conn, requests := &recordedConn{in: bytes.NewReader(in)}, 0
		l.welcome(t.Context(), conn, func(_ context.Context, request []byte) (any, error) {
			if requests++; len(request) > maxMessage || !bytes.HasPrefix(in[4:], request) {
				t.Errorf("the request is %q", request)
			}
			return "the key", errors.New("rejected " + string(request))
		})
		if _, err := ReadMessage(&conn.out, maxMessage); err != nil || requests > 1 {
			t.Fatalf("%d requests, and the CA: %v", requests, err)
		}
		if requests == 1 {
			var reply welcomed
			text, err := ReadMessage(&conn.out, 8*maxMessage)
			if err != nil || json.Unmarshal(text, &reply) != nil || reply.Err == "" || reply.Body != nil {
				t.Errorf("the reply is %q, %v", text, err)
			}
		}
		if conn.out.Len() > 0 {
			t.Errorf("%q follows the reply", conn.out.Bytes())
		}
	})
}
