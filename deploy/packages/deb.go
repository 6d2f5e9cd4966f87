package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/goreleaser/nfpm/v2"
	nfpmdeb "github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
)

// debArchitectures has the names that differ from GOARCH.
var debArchitectures = map[string]string{"arm": "armhf"}

// apacheTerms matches the terms of the Apache License.
var apacheTerms = regexp.MustCompile(`(?s)Apache License\s+Version 2\.0, January 2004.*?such\s+warranty\s+or\s+additional\s+liability\.(\s+END OF TERMS AND CONDITIONS)?`)

const (
	apacheReference  = "Apache License, Version 2.0. Its text is in /usr/share/common-licenses/Apache-2.0."
	lintianOverrides = "# One binary runs on every distribution, and in an image without libraries.\nkeepmesh: statically-linked-binary\n"
)

// withDebianFiles adapts the files to Debian's policy, which wants a changelog, and common licences
// by reference.
func (r release) withDebianFiles(list []file) []file {
	list = slices.Clone(list)
	for n, f := range list {
		if f.path == licensesPath {
			list[n].data = apacheTerms.ReplaceAll(f.data, []byte(apacheReference))
		}
	}
	changelog := fmt.Sprintf("keepmesh (%s-1) unstable; urgency=medium\n\n  * See CHANGELOG.md in this directory.\n\n -- %s  %s\n",
		r.version, maintainer, r.at.Format(time.RFC1123Z))
	return append(list,
		file{path: docs + "/changelog.Debian.gz", mode: 0o644, data: compress([]byte(changelog))},
		file{path: "/usr/share/lintian/overrides/keepmesh", mode: 0o644, data: []byte(lintianOverrides)})
}

// deb returns the name and the content of the deb.
func (r release) deb(arch string, list []file) (string, []byte, error) {
	list = r.withDebianFiles(list)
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
		Contents: contents,
		// postinstall.sh runs after keepalived's package has changed.
		Deb: nfpm.Deb{Triggers: nfpm.DebTriggers{InterestNoAwait: []string{"/usr/sbin/keepalived"}}},
		Scripts: nfpm.Scripts{
			PreInstall:  filepath.Join(r.root, scripts, "preinstall.sh"),
			PostInstall: filepath.Join(r.root, scripts, "postinstall.sh"),
			PreRemove:   filepath.Join(r.root, scripts, "preremove.sh"),
			PostRemove:  filepath.Join(r.root, scripts, "postremove.sh"),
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
