package link

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"math/big"
	"net"
	"os"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestOwnCANeedsTheCertificateAndTheKey(t *testing.T) {
	virtual.Test(t, testOwnCANeedsTheCertificateAndTheKey)
}

func testOwnCANeedsTheCertificateAndTheKey(t *testing.T) {
	ca, caKey := operatorCA(t)
	node := func(name string, key []byte, certified bool) *Listener {
		cfg := IdentityConfig{Cluster: "edge", Name: name, DataDir: t.TempDir(), Key: key}
		if certified {
			cfg.TLS = new(operatorFiles(t, ca, caKey, name))
		}
		id, err := OpenIdentity(cfg)
		if err != nil {
			t.Fatal(err)
		}
		l, _ := listen(t, id)
		l.Protocol(API)
		return l
	}
	member := node("lb1", keyA, true)
	for name, c := range map[string]struct {
		other *Listener
		want  error
	}{
		"both": {node("lb2", keyA, true), nil}, "only the key": {node("lb3", keyA, false), ErrOtherKey}, "only a certificate": {node("lb4", keyB, true), ErrOtherKey},
	} {
		conn, err := member.Dial(t.Context(), API, c.other.Addrs()[0].String())
		if !errors.Is(err, c.want) {
			t.Errorf("a node with %s: %v", name, err)
		}
		if err == nil {
			conn.Close()
		}
	}
}

// The godebug lines of go.mod apply to this test, as they do to the daemon.
func TestHealthCheckSettingsDoNotWeakenTheMeshPort(t *testing.T) {
	virtual.Test(t, testHealthCheckSettingsDoNotWeakenTheMeshPort)
}

func testHealthCheckSettingsDoNotWeakenTheMeshPort(t *testing.T) {
	l, _ := listen(t, identity(t, "edge", "lb1", keyA))
	l.Welcome(func(context.Context, []byte) (any, error) { return nil, os.ErrPermission })
	for _, c := range []struct {
		bits     int
		version  uint16
		accepted bool
	}{{1024, tls.VersionTLS13, true}, {768, tls.VersionTLS13, false}, {1024, tls.VersionTLS12, false}} {
		key, err := rsa.GenerateKey(rand.Reader, c.bits)
		if err != nil {
			t.Fatal(err)
		}
		form := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
		der, err := x509.CreateCertificate(rand.Reader, form, form, &key.PublicKey, key)
		if err != nil {
			t.Fatal(err)
		}
		tcp, err := sockets.Dial(t.Context(), new(net.Dialer), "tcp", l.Addrs()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		conn := tls.Client(tcp, &tls.Config{
			InsecureSkipVerify: true, MaxVersion: c.version, NextProtos: []string{Join}, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		})
		_, err = ReadMessage(conn, maxMessage)
		conn.Close()
		if (err == nil) != c.accepted {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
