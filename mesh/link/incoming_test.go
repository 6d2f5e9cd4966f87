package link

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// isEchoed reports whether a byte comes back over a stream to a node that runs echo.
func isEchoed(conn net.Conn) bool {
	conn.SetDeadline(time.Now().Add(time.Minute))
	conn.Write([]byte{1})
	_, err := conn.Read(make([]byte, 1))
	return err == nil
}

// These clients do not verify the member, so only the member's own checks can refuse them.
func TestMemberVerifiesItsClients(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		open := func(key []byte, files *TLSFiles) *Identity {
			id, err := OpenIdentity(IdentityConfig{Cluster: "edge", Name: "lb", DataDir: t.TempDir(), Key: key, TLS: files})
			if err != nil {
				t.Fatal(err)
			}
			return id
		}
		ca, caKey := operatorCA(t)
		otherCA, otherCAKey := operatorCA(t)
		certified := new(operatorFiles(t, ca, caKey, "lb"))
		foreign := new(operatorFiles(t, otherCA, otherCAKey, "lb"))
		for name, c := range map[string]struct {
			member, client *Identity
			isServed       bool
		}{
			"the key":                       {open(keyA, nil), open(keyA, nil), true},
			"another key":                   {open(keyA, nil), open(keyB, nil), false},
			"the key and a certificate":     {open(keyA, certified), open(keyA, certified), true},
			"the key and another CA":        {open(keyA, certified), open(keyA, foreign), false},
			"another key and a certificate": {open(keyA, certified), open(keyB, certified), false},
		} {
			member, _ := listen(t, c.member)
			echo(t, member, API)
			addr := member.Addrs()[0].String()
			tcp, err := sockets.Dial(t.Context(), new(net.Dialer), "tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			conn := tls.Client(tcp, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{API}, Certificates: []tls.Certificate{c.client.proof.Load().cert}})
			if err := conn.Handshake(); err != nil {
				t.Fatal(err)
			}
			if c.client.files != nil {
				c.client.greet(conn, addr, true)
			}
			if got := isEchoed(conn); got != c.isServed {
				t.Errorf("a client with %s is served: %t", name, got)
			}
			conn.Close()
		}
	})
}

func TestExcludedNodeLosesItsOpenStreams(t *testing.T) {
	for _, protocol := range []string{Raft, Forward} {
		virtual.Run(t, protocol, func(t *testing.T) {
			member, _ := listen(t, identity(t, "edge", "lb1", keyA))
			removed, _ := listen(t, identity(t, "edge", "lb2", keyA))
			echo(t, member, protocol)
			conn, err := removed.Dial(t.Context(), protocol, member.Addrs()[0].String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if !isEchoed(conn) {
				t.Fatal("a member's stream is not served")
			}
			member.Exclude(func(uuid string) bool { return uuid == removed.identity.UUID() })
			if isEchoed(conn) {
				t.Error("the stream is still served")
			}
		})
	}
}
