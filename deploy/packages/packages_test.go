package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestVersionsSortInCommitOrder(t *testing.T) {
	at := time.Date(2026, 12, 20, 19, 38, 0, 0, time.UTC)
	order := []struct{ described, want string }{
		{"08ae01c", "0~20261220193800.08ae01c"},
		{"v0.9.0", "0.9.0"},
		{"v1.0.0-20261220193800.08ae01c12345", "1.0.0~20261220193800.08ae01c12345"},
		{"v1.0.0-rc1", "1.0.0~rc1"},
		{"v1.0.0-rc1-2-gabc1234", "1.0.0~rc1+2.gabc1234"},
		{"v1.0.0", "1.0.0"},
		{"v1.0.0-3-gabc1234", "1.0.0+3.gabc1234"},
		{"v1.0.0-12-gabc1234-dirty", "1.0.0+12.gabc1234+dirty"},
		{"v1.0.1", "1.0.1"},
	}
	_, err := exec.LookPath("dpkg")
	for n, o := range order {
		if got := packageVersion(o.described, at); got != o.want {
			t.Errorf("%s: %s, want %s", o.described, got, o.want)
		}
		if n == 0 || err != nil {
			continue
		}
		if err := exec.Command("dpkg", "--compare-versions", order[n-1].want, "lt", o.want).Run(); err != nil {
			t.Errorf("dpkg does not find %s older than %s", order[n-1].want, o.want)
		}
	}
}

// built builds the packages from the repository's files, with a short text instead of each binary.
func built(t *testing.T) map[string][]byte {
	t.Helper()
	return builtAs(t, "1.2.3", formats...)
}

func builtAs(t *testing.T, version string, formats ...string) map[string][]byte {
	t.Helper()
	r := release{version: version, at: time.Unix(1_700_000_000, 0).UTC(), root: "../..", dist: t.TempDir(), architectures: architectures, formats: formats}
	for _, arch := range architectures {
		name := filepath.Join(r.dist, arch, "keepmesh")
		if err := errors.Join(os.Mkdir(filepath.Dir(name), 0o755), os.WriteFile(name, []byte("for "+arch), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.build("echo"); err != nil {
		t.Fatal(err)
	}
	names, err := filepath.Glob(filepath.Join(r.dist, "keepmesh*"))
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]byte{}
	for _, name := range names {
		if all[filepath.Base(name)], err = os.ReadFile(name); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

func TestPackagesAreReproducible(t *testing.T) {
	first := built(t)
	t.Setenv("TZ", "Asia/Tokyo")
	t.Setenv("HOSTNAME", "another")
	time.Sleep(1100 * time.Millisecond) // the times in archives are whole seconds
	second := built(t)
	want := []string{
		"keepmesh-1.2.3-1.aarch64.rpm", "keepmesh-1.2.3-1.x86_64.rpm", "keepmesh-1.2.3-1.armv7hl.rpm", "keepmesh_1.2.3-1_armhf.deb",
		"keepmesh_1.2.3-1_amd64.deb", "keepmesh_1.2.3-1_arm64.deb", "keepmesh_1.2.3_oci.tar",
	}
	for _, name := range want {
		if len(first[name]) == 0 || !bytes.Equal(first[name], second[name]) {
			t.Errorf("%s: %d bytes, then %d others", name, len(first[name]), len(second[name]))
		}
	}
	if len(first) != len(want) {
		t.Errorf("%d packages, want %d", len(first), len(want))
	}
}

// untar returns the modes and contents of an archive's files, by name.
func untar(t *testing.T, r io.Reader) (map[string]int64, map[string][]byte) {
	t.Helper()
	modes, data := map[string]int64{}, map[string][]byte{}
	for a := tar.NewReader(r); ; {
		h, err := a.Next()
		if errors.Is(err, io.EOF) {
			return modes, data
		}
		if err != nil {
			t.Fatal(err)
		}
		if h.Uid != 0 || h.Gid != 0 {
			t.Errorf("%s belongs to %d:%d", h.Name, h.Uid, h.Gid)
		}
		name := "/" + strings.Trim(strings.TrimPrefix(h.Name, "."), "/")
		modes[name] = h.Mode
		if data[name], err = io.ReadAll(a); err != nil {
			t.Fatal(err)
		}
	}
}

// installed returns the files that both packages have, with their modes. zsh is the path of the zsh
// completion, which differs between them.
func installed(zsh string) map[string]int64 {
	return map[string]int64{
		"/usr/bin/keepmesh":                                                  0o755,
		"/usr/lib/systemd/system/keepmesh.service":                           0o644,
		"/usr/lib/systemd/system/keepmesh-leftovers.service":                 0o644,
		"/usr/lib/systemd/system/keepmesh-exclusive.service":                 0o644,
		keepalivedDropIns + "/yield-to-keepmesh.conf":                        0o644,
		"/usr/libexec/keepmesh-keepalived-may-start":                         0o755,
		networkManagerHook:                                                   0o755,
		"/usr/share/dbus-1/system.d/keepmesh.conf":                           0o644,
		"/usr/share/bash-completion/completions/keepmesh":                    0o644,
		"/usr/share/doc/keepmesh/examples/two-nodes.conf":                    0o644,
		"/usr/share/doc/keepmesh/examples/mesh/lb1.conf":                     0o644,
		"/usr/share/fish/vendor_completions.d/keepmesh.fish":                 0o644,
		"/usr/share/man/man8/keepmesh.8.gz":                                  0o644,
		"/usr/share/man/man5/mesh.conf.5.gz":                                 0o644,
		"/usr/share/doc/keepmesh/index.md":                                   0o644,
		"/usr/share/doc/keepmesh/status.md":                                  0o644,
		"/usr/share/doc/keepmesh/examples/keepmesh.service.d/hardening.conf": 0o644,
		"/usr/share/doc/keepmesh/README.md":                                  0o644,
		licensesPath:                                                         0o644,
		"/usr/lib/systemd/system/keepmesh-witness@.service":                  0o644,
		"/usr/lib/systemd/system/keepmesh-setup-witness@.service":            0o644,
		"/usr/lib/firewalld/services/keepmesh.xml":                           0o644,
		"/etc/ufw/applications.d/keepmesh":                                   0o644,
		"/etc/needrestart/conf.d/keepmesh.conf":                              0o644,
		"/etc/keepalived":                                                    0o755,
		"/etc/keepmesh":                                                      0o755,
		zsh:                                                                  0o644,
	}
}

func TestDebRefersToTheApacheLicense(t *testing.T) {
	licenses, err := release{root: "../..", architectures: architectures[:1]}.licenses()
	if err != nil {
		t.Fatal(err)
	}
	text := string(release{}.withDebianFiles([]file{licenses})[0].data)
	if strings.Contains(text, "Grant of Patent License") || !strings.Contains(text, apacheReference) {
		t.Error("the copyright file has the terms of the Apache License, or no reference to them")
	}
	if got, want := strings.Count(text, "\nSource: "), bytes.Count(licenses.data, []byte("\nSource: ")); got != want {
		t.Errorf("it names %d modules, want %d", got, want)
	}
}

func TestDebContents(t *testing.T) {
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	name := filepath.Join(t.TempDir(), "keepmesh.deb")
	if err := os.WriteFile(name, built(t)["keepmesh_1.2.3-1_arm64.deb"], 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("dpkg-deb", "--fsys-tarfile", name).Output()
	if err != nil {
		t.Fatal(err)
	}
	modes, data := untar(t, bytes.NewReader(out))
	for path, mode := range installed("/usr/share/zsh/vendor-completions/_keepmesh") {
		if got, ok := modes[path]; !ok || got&0o7777 != mode {
			t.Errorf("%s: present %t, mode %o, want %o", path, ok, got, mode)
		}
	}
	for _, hook := range []string{ifdownHook, ifupdown2Hook} {
		if got := modes[hook] & 0o7777; got != 0o755 {
			t.Errorf("%s has mode %o, so ifdown would not run it", hook, got)
		}
	}
	if got := string(data["/usr/bin/keepmesh"]); got != "for arm64" {
		t.Errorf("the binary is %q", got)
	}
	for path := range modes {
		if strings.HasPrefix(path, "/etc/keepalived/") || strings.Contains(path, "site-functions") {
			t.Errorf("%s does not belong in this package", path)
		}
	}
	tree := filepath.Join(t.TempDir(), "tree")
	for _, args := range [][]string{{"--raw-extract", name, tree}, {"-Znone", "--build", tree, name}} {
		if out, err := exec.Command("dpkg-deb", args...).CombinedOutput(); err != nil {
			t.Errorf("dpkg-deb %s: %v: %s", args[0], err, out)
		}
	}
}

func TestImageRunsTheBinaryOfItsArchitecture(t *testing.T) {
	_, blobs := untar(t, bytes.NewReader(built(t)["keepmesh_1.2.3_oci.tar"]))
	type descriptor struct {
		Digest   string
		Platform struct{ Architecture string }
	}
	var index, inner struct{ Manifests []descriptor }
	read := func(digest string, v any) []byte {
		t.Helper()
		data := blobs["/blobs/"+strings.Replace(digest, ":", "/", 1)]
		if sum := sha256.Sum256(data); !strings.HasSuffix(digest, hex.EncodeToString(sum[:])) {
			t.Fatalf("%s does not match its digest", digest)
		}
		if v != nil {
			if err := json.Unmarshal(data, v); err != nil {
				t.Fatal(err)
			}
		}
		return data
	}
	if err := json.Unmarshal(blobs["/index.json"], &index); err != nil || len(index.Manifests) != 1 {
		t.Fatalf("index.json: %v, %+v", err, index)
	}
	read(index.Manifests[0].Digest, &inner)
	var seen []string
	for _, d := range inner.Manifests {
		var manifest struct {
			Config descriptor
			Layers []descriptor
		}
		var config struct {
			Architecture string
			Config       struct{ Entrypoint, Cmd []string }
		}
		read(d.Digest, &manifest)
		read(manifest.Config.Digest, &config)
		z, err := gzip.NewReader(bytes.NewReader(read(manifest.Layers[0].Digest, nil)))
		if err != nil {
			t.Fatal(err)
		}
		modes, data := untar(t, z)
		command := config.Config.Entrypoint[0]
		if string(data[command]) != "for "+config.Architecture || modes[command] != 0o755 || config.Architecture != d.Platform.Architecture {
			t.Errorf("%s for %s, in the index %s: %q, mode %o", command, config.Architecture, d.Platform.Architecture, data[command], modes[command])
		}
		if !bytes.Contains(data[licensesPath], []byte("github.com/hashicorp/raft")) {
			t.Errorf("the image for %s lacks the third-party notices", config.Architecture)
		}
		seen = append(seen, config.Architecture)
	}
	if !slices.Equal(seen, architectures) {
		t.Errorf("images for %v, want %v", seen, architectures)
	}
}

func TestImageHasTheNamesOfDockerAndContainerd(t *testing.T) {
	_, blobs := untar(t, bytes.NewReader(built(t)["keepmesh_1.2.3_oci.tar"]))
	if !bytes.Contains(blobs["/index.json"], []byte(`"io.containerd.image.name": "docker.io/library/keepmesh:latest"`)) {
		t.Errorf("index.json lacks the full name: %s", blobs["/index.json"])
	}
	var manifest []struct {
		Config           string
		RepoTags, Layers []string
	}
	if err := json.Unmarshal(blobs["/manifest.json"], &manifest); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, entry := range manifest {
		var config struct{ Architecture string }
		if err := json.Unmarshal(blobs["/"+entry.Config], &config); err != nil || blobs["/"+entry.Layers[0]] == nil {
			t.Errorf("%+v names a missing file: %v", entry, err)
		}
		got = append(got, config.Architecture+" "+strings.Join(entry.RepoTags, " "))
	}
	if want := []string{"amd64 keepmesh:latest keepmesh:amd64", "arm64 keepmesh:arm64", "arm keepmesh:arm"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
