package main

import (
	"archive/tar"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
)

// inImage is the variable with the URL that a copy of the test binary fetches from inside the
// image.
const inImage = "KEEPMESH_CALL"

func TestMain(m *testing.M) {
	url := os.Getenv(inImage)
	if url == "" {
		os.Exit(m.Run())
	}
	a, err := (&http.Client{Timeout: 10 * time.Second}).Get(url)
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	fmt.Println(a.Status)
	_ = a.Body.Close()
}

// unpacked extracts an image into a directory, as a container runtime would.
func unpacked(t *testing.T, binary []byte) string {
	t.Helper()
	r := release{version: "1.2.3", at: time.Unix(1_700_000_000, 0)}
	one, err := r.imageFor("amd64", file{path: "/usr/bin/keepmesh", mode: 0o755, data: binary}, file{path: licensesPath, mode: 0o644})
	if err != nil {
		t.Fatal(err)
	}
	stream := mutate.Extract(one)
	defer stream.Close()
	dir := t.TempDir()
	for a := tar.NewReader(stream); ; {
		h, err := a.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, h.Name)
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o755)
		} else if text, wrong := io.ReadAll(a); wrong != nil {
			err = wrong
		} else {
			err = os.WriteFile(path, text, os.FileMode(h.Mode))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// A program in the image can verify TLS servers: the clouds' servers with the CA certificates in
// the image, and a user's own server with a certificate file added next to them.
func TestImageTrustsTheRightCAs(t *testing.T) {
	self, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	dir := unpacked(t, self)
	fake := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer fake.Close()
	call := func() string {
		cmd := exec.Command("/usr/bin/keepmesh")
		cmd.Env, cmd.Dir = []string{inImage + "=" + fake.URL}, "/"
		cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: dir}
		if os.Geteuid() != 0 {
			cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
			cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
			cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
		}
		out, err := cmd.CombinedOutput()
		var ended *exec.ExitError
		if err != nil && !errors.As(err, &ended) {
			if os.Getenv("HA_REQUIRE") == "all" {
				t.Fatal(err)
			}
			t.Skip("needs root or user namespaces, and CGO_ENABLED=0: ", err)
		}
		return strings.TrimSpace(string(out))
	}
	if got := call(); !strings.Contains(got, "certificate signed by unknown authority") {
		t.Errorf("a server with an unknown CA: %s", got)
	}
	ours := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: fake.Certificate().Raw})
	if err := os.WriteFile(filepath.Join(dir, "etc/ssl/certs/ours.pem"), ours, 0o644); err != nil {
		t.Fatal(err)
	}
	if got := call(); got != "200 OK" {
		t.Errorf("with the certificate of its CA: %s", got)
	}

	roots, err := os.ReadFile(filepath.Join(dir, "etc/ssl/certs/ca-certificates.crt"))
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for block, rest := pem.Decode(roots); block != nil; block, rest = pem.Decode(rest) {
		root, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		names[root.Subject.CommonName] = true
	}
	for _, name := range []string{"Amazon Root CA 1", "ISRG Root X1", "DigiCert Global Root G2"} {
		if !names[name] {
			t.Errorf("%s is not among %d authorities", name, len(names))
		}
	}
}
