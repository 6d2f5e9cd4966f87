package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/rpmpack"
)

// keepalivedConf belongs to keepalived's rpm, whose removal renames or deletes it unless another
// package owns it too. Our rpm therefore lists it as %ghost %config(noreplace), which rpm neither
// installs nor removes. nfpm cannot express that combination, so rpmpack is used directly.
const keepalivedConf = "/etc/keepalived/keepalived.conf"

const (
	tagFileFlags  = 1037     // RPMTAG_FILEFLAGS
	modeDirectory = 0o040000 // S_IFDIR
)

var rpmArchitectures = map[string]string{"amd64": "x86_64", "arm64": "aarch64", "arm": "armv7hl"}

// rpm returns the name and the content of the rpm.
func (r release) rpm(arch string, list []file) (string, []byte, error) {
	machine, ok := rpmArchitectures[arch]
	if !ok {
		return "", nil, fmt.Errorf("the rpm name of the architecture %s is unknown; add it to rpmArchitectures", arch)
	}
	summary, _, _ := strings.Cut(description, "\n")
	pkg, err := rpmpack.NewRPM(rpmpack.RPMMetaData{
		Name: "keepmesh", Version: r.version, Release: "1", Epoch: rpmpack.NoEpoch, Arch: machine, OS: "linux",
		Summary: summary, Description: description, Group: "System Environment/Daemons",
		Licence: license, URL: homepage, Packager: maintainer,
		// The scripts need a shell. The daemon also runs without systemd, as in a container.
		Requires: rpmpack.Relations{{Name: "/bin/sh"}}, Recommends: rpmpack.Relations{{Name: "systemd"}},
		Compressor: "gzip", BuildTime: r.at, BuildHost: "localhost",
	})
	if err != nil {
		return "", nil, err
	}
	var flags []uint32
	for _, f := range r.rpmFiles(list) {
		pkg.AddFile(f)
		if f.Name == keepalivedConf {
			f.Type |= rpmpack.ConfigFile | rpmpack.NoReplaceFile
		}
		flags = append(flags, uint32(f.Type))
	}
	// rpmpack leaves a ghost out of the payload only if it has no other flag, so set those afterwards.
	pkg.AddCustomTag(tagFileFlags, rpmpack.EntryUint32(flags))
	for name, add := range map[string]func(string){
		"preinstall.sh": pkg.AddPrein, "postinstall.sh": pkg.AddPostin, "preremove.sh": pkg.AddPreun, "postremove.sh": pkg.AddPostun,
	} {
		text, err := os.ReadFile(filepath.Join(r.root, scripts, name))
		if err != nil {
			return "", nil, err
		}
		add(string(text))
	}
	if err := r.addTriggers(pkg); err != nil {
		return "", nil, err
	}
	var out bytes.Buffer
	err = pkg.Write(&out)
	return fmt.Sprintf("keepmesh-%s-1.%s.rpm", r.version, machine), out.Bytes(), err
}

// addTriggers adds the scripts that run before and after the installation and the removal of keepalived's package.
// rpmpack has no triggers, so this sets the tags of rpmtag.h.
func (r release) addTriggers(pkg *rpmpack.RPM) error {
	const (
		tagScripts, tagName, tagVersion = 1065, 1066, 1067
		tagFlags, tagIndex, tagProgram  = 1068, 1069, 1092
		sensePrein, senseIn             = 1 << 25, 1 << 16
		senseUn, sensePostun            = 1 << 17, 1 << 18
	)
	var texts []string
	for _, name := range []string{"triggerprein.sh", "triggerin.sh", "triggerun.sh", "triggerpostun.sh"} {
		text, err := os.ReadFile(filepath.Join(r.root, scripts, name))
		if err != nil {
			return err
		}
		texts = append(texts, string(text))
	}
	pkg.AddCustomTag(tagScripts, rpmpack.EntryStringSlice(texts))
	pkg.AddCustomTag(tagProgram, rpmpack.EntryStringSlice(slices.Repeat([]string{"/bin/sh"}, len(texts))))
	pkg.AddCustomTag(tagName, rpmpack.EntryStringSlice(slices.Repeat([]string{"keepalived"}, len(texts))))
	pkg.AddCustomTag(tagVersion, rpmpack.EntryStringSlice(make([]string, len(texts))))
	pkg.AddCustomTag(tagFlags, rpmpack.EntryUint32([]uint32{sensePrein, senseIn, senseUn, sensePostun}))
	pkg.AddCustomTag(tagIndex, rpmpack.EntryUint32([]uint32{0, 1, 2, 3}))
	return nil
}

// rpmFiles returns everything that the rpm owns, sorted by name like the lists in its header.
func (r release) rpmFiles(list []file) (all []rpmpack.RPMFile) {
	add := func(name string, mode uint, kind rpmpack.FileType, body []byte) {
		all = append(all, rpmpack.RPMFile{Name: name, Mode: mode, Type: kind, Body: body, Owner: "root", Group: "root", MTime: uint32(r.at.Unix())})
	}
	for _, dir := range ownedDirectories(list) {
		add(dir, modeDirectory|0o755, rpmpack.GenericFile, nil)
	}
	for _, f := range list {
		kind := rpmpack.GenericFile
		if f.isConfig() {
			kind = rpmpack.ConfigFile | rpmpack.NoReplaceFile
		}
		add(f.path, uint(f.mode), kind, f.data)
	}
	add(keepalivedConf, 0o644, rpmpack.GhostFile, nil)
	slices.SortFunc(all, func(a, b rpmpack.RPMFile) int { return strings.Compare(a.Name, b.Name) })
	return all
}
