package main

import (
	"bytes"
	"cmp"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/goreleaser/nfpm/v2"
	nfpmdeb "github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
)

// debArchitectures has the names that differ from GOARCH.
var debArchitectures = map[string]string{"arm": "armhf"}

// deb returns the name and the content of the deb.
func (r release) deb(arch string, list []file) (string, []byte, error) {
	stage, err := os.MkdirTemp("", "packages")
	if err != nil {
		return "", nil, err
	}
	defer os.RemoveAll(stage)

	var contents files.Contents
	add := func(source, to, kind string, mode fs.FileMode) {
		info := &files.ContentFileInfo{Mode: mode, MTime: r.at, Owner: "root", Group: "root"}
		contents = append(contents, &files.Content{Source: source, Destination: to, Type: kind, FileInfo: info})
	}
	for _, dir := range ownedDirectories(list) {
		add("", dir, files.TypeDir, 0o755)
	}
	for _, f := range list {
		source := filepath.Join(stage, f.path)
		if err := os.MkdirAll(filepath.Dir(source), 0o700); err != nil {
			return "", nil, err
		}
		if err := os.WriteFile(source, f.data, 0o600); err != nil {
			return "", nil, err
		}
		kind := files.TypeFile
		if f.isConfig() {
			kind = files.TypeConfig
		}
		add(source, f.path, kind, f.mode)
	}

	info := nfpm.WithDefaults(&nfpm.Info{
		Name: "keepmesh", Arch: cmp.Or(debArchitectures[arch], arch), Platform: "linux",
		Version: r.version, VersionSchema: "none", Release: "1",
		Section: "admin", Priority: "optional", License: license,
		Maintainer: maintainer, Homepage: homepage, Description: description,
		MTime: r.at, DisableGlobbing: true,
		Overridables: nfpm.Overridables{
			Contents: contents,
			Scripts: nfpm.Scripts{
				PreInstall:  filepath.Join(r.root, scripts, "preinstall.sh"),
				PostInstall: filepath.Join(r.root, scripts, "postinstall.sh"),
				PreRemove:   filepath.Join(r.root, scripts, "preremove.sh"),
				PostRemove:  filepath.Join(r.root, scripts, "postremove.sh"),
			},
		},
	})
	if err := nfpm.PrepareForPackager(info, "deb"); err != nil {
		return "", nil, err
	}
	name := nfpmdeb.Default.ConventionalFileName(info)
	var out bytes.Buffer
	err = nfpmdeb.Default.Package(info, &out)
	return name, out.Bytes(), err
}
