package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"encoding/pem"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const imageName = "keepmesh:latest"

var imageVariants = map[string]string{"arm": "v6"}

// image writes an OCI archive with an image for each architecture: the binary, and
// the directories and files that it expects.
func (r release) image(binaries map[string]file, licenses file) (string, error) {
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	var manifest tarball.Manifest
	for n, arch := range r.architectures {
		one, err := r.imageFor(arch, binaries[arch], licenses)
		if err != nil {
			return "", err
		}
		entry, err := dockerEntry(one, arch, n == 0)
		if err != nil {
			return "", err
		}
		manifest = append(manifest, entry)
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add:      one,
			Platform: &v1.Platform{OS: "linux", Architecture: arch, Variant: imageVariants[arch]},
		})
	}
	dir, err := os.MkdirTemp("", "image")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return "", err
	}
	name := map[string]string{
		"org.opencontainers.image.ref.name": imageName,
		"io.containerd.image.name":          "docker.io/library/" + imageName, // containerd's clients look up the full name
	}
	if err := path.AppendIndex(index, layout.WithAnnotations(name)); err != nil {
		return "", err
	}
	text, err := json.Marshal(manifest)
	if err != nil {
		return "", err
	}
	list := []file{{path: "/manifest.json", mode: 0o644, data: text}}
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		list = append(list, file{path: path[len(dir):], mode: 0o644, data: data})
		return err
	})
	if err != nil {
		return "", err
	}
	archive, err := tarOf(list, r.at)
	if err != nil {
		return "", err
	}
	out := filepath.Join(r.dist, "keepmesh_"+r.version+"_oci.tar")
	return out, os.WriteFile(out, archive, 0o644)
}

// dockerEntry describes an image for Docker's classic store. That store cannot choose an architecture,
// so each gets a tag, and one is the default.
func dockerEntry(image v1.Image, arch string, isDefault bool) (tarball.Descriptor, error) {
	manifest, err := image.Manifest()
	if err != nil {
		return tarball.Descriptor{}, err
	}
	blob := func(d v1.Descriptor) string { return "blobs/" + d.Digest.Algorithm + "/" + d.Digest.Hex }
	entry := tarball.Descriptor{Config: blob(manifest.Config), RepoTags: []string{"keepmesh:" + arch}}
	if isDefault {
		entry.RepoTags = append([]string{imageName}, entry.RepoTags...)
	}
	for _, layer := range manifest.Layers {
		entry.Layers = append(entry.Layers, blob(layer))
	}
	return entry, nil
}

func (r release) imageFor(arch string, binary, licenses file) (v1.Image, error) {
	data, err := tarOf([]file{
		{path: "/etc/", mode: 0o755},
		{path: "/etc/group", mode: 0o644, data: []byte("root:x:0:\n")},
		{path: "/etc/keepalived/", mode: 0o755},
		{path: "/etc/keepmesh/", mode: 0o755},
		{path: "/etc/passwd", mode: 0o644, data: []byte("root:x:0:0:root:/:/sbin/nologin\n")},
		{path: "/etc/ssl/", mode: 0o755},
		{path: "/etc/ssl/certs/", mode: 0o755},
		{path: "/etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: authorities()},
		{path: "/run/", mode: 0o755},
		{path: "/tmp/", mode: 0o777 | fs.ModeSticky},
		{path: "/usr/", mode: 0o755},
		{path: "/usr/bin/", mode: 0o755},
		binary,
		{path: "/usr/share/", mode: 0o755},
		{path: "/usr/share/doc/", mode: 0o755},
		{path: docs + "/", mode: 0o755},
		licenses,
		{path: "/var/", mode: 0o755},
		{path: "/var/lib/", mode: 0o755},
		{path: "/var/lib/keepmesh/", mode: 0o700},
	}, r.at)
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(
		func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil },
		tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	one, err := mutate.Append(base, mutate.Addendum{
		Layer:   layer,
		History: v1.History{Created: v1.Time{Time: r.at}, CreatedBy: "make packages"},
	})
	if err != nil {
		return nil, err
	}
	config, err := one.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.OS, config.Architecture, config.Created = "linux", arch, v1.Time{Time: r.at}
	config.Variant = imageVariants[arch]
	config.Config = v1.Config{
		Entrypoint: []string{"/usr/bin/keepmesh"},
		Cmd:        []string{"run"},
		Env:        []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"},
		Labels: map[string]string{
			"org.opencontainers.image.source":   homepage,
			"org.opencontainers.image.version":  r.version,
			"org.opencontainers.image.licenses": "Apache-2.0",
		},
	}
	return mutate.ConfigFile(one, config)
}

// authorities returns Mozilla's root certificates from a pinned Go module, so that builds are
// reproducible. Roots with constraints are omitted, because a PEM file cannot express those.
func authorities() []byte {
	var out bytes.Buffer
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			_ = pem.Encode(&out, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}) // writing to a buffer cannot fail
		}
	}
	return out.Bytes()
}

// tarOf packs files owned by root, in the given order. A path that ends in a slash is a
// directory.
func tarOf(list []file, at time.Time) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, f := range list {
		h := &tar.Header{
			Typeflag: tar.TypeReg, Name: f.path[1:], Size: int64(len(f.data)),
			Mode: int64(f.mode.Perm()), ModTime: at, Format: tar.FormatUSTAR,
		}
		if f.mode&fs.ModeSticky != 0 {
			h.Mode |= 0o1000
		}
		if f.path[len(f.path)-1] == '/' {
			h.Typeflag = tar.TypeDir
		}
		if err := w.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	err := w.Close()
	return out.Bytes(), err
}
