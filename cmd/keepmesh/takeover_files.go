package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/atomicfile"
)

// The files that make keepalived.service run keepmesh, and keepmesh.service its second name.
const (
	localUnits = "/etc/systemd/system/"
	// unitCopy outlives keepalived's package. An operator's own file at this path stays.
	unitCopy = localUnits + keepalivedUnit
	// The operator's overrides sort between these two drop-ins.
	defaultsFile = unitCopy + ".d/00-keepmesh.conf"
	commandsFile = unitCopy + ".d/zz-keepmesh.conf"
	// aliasLink is outside /etc, where `systemctl disable` would delete it and `enable` would refuse it.
	aliasLink = "/usr/local/lib/systemd/system/" + keepmeshUnit
	// bootLink has keepmesh's name, because a purge of keepalived's package deletes the other link.
	bootLink   = localUnits + "multi-user.target.wants/" + keepmeshUnit
	policyFile = "/usr/sbin/policy-rc.d"

	// manualDropIn is where operators install the example drop-in.
	manualDropIn = unitCopy + ".d/keepmesh.conf"
	// manualUnit is where operators install keepmesh.service without a package. It would hide aliasLink.
	manualUnit     = localUnits + keepmeshUnit
	disabledSuffix = ".disabled"
)

// fallbackUnit is the main file on a host that no longer has keepalived's package.
const fallbackUnit = `[Unit]
After=network-online.target
Wants=network-online.target

[Service]
ExecStart=/usr/sbin/keepalived

[Install]
WantedBy=multi-user.target
`

// policyScript answers Debian's maintainer scripts; see invoke-rc.d(8).
const policyScript = "#!/bin/sh\n" + generatedHeader + `# keepalived.service runs keepmesh, so keepalived's package must not stop or restart it.
[ "${DPKG_MAINTSCRIPT_PACKAGE-}" != keepalived ] || exit 101
# As without this file, a disabled service is not started, and everything else is allowed.
case "$*" in *"("*) exit 101 ;; esac
`

// hostFile is a regular file or a symbolic link. The zero value is a file that does not exist.
type hostFile struct {
	text string
	mode fs.FileMode
	link string // the target of a link
}

// hostFiles are files by their absolute path.
type hostFiles map[string]hostFile

// read returns a file of the host, or the zero value if it cannot be read.
func (t takeover) read(name string) hostFile {
	if target, err := os.Readlink(t.root + name); err == nil {
		return hostFile{link: target}
	}
	info, err := os.Stat(t.root + name)
	if err != nil {
		return hostFile{}
	}
	text, _ := os.ReadFile(t.root + name)
	return hostFile{text: string(text), mode: info.Mode().Perm()}
}

func (t takeover) exists(name string) bool { return t.read(name) != hostFile{} }

func (t takeover) isGenerated(name string) bool {
	return strings.Contains(t.read(name).text, generatedHeader)
}

// current returns the present state of the given files, with which write can undo a change.
func (t takeover) current(files hostFiles) hostFiles {
	state := hostFiles{}
	for name := range files {
		state[name] = t.read(name)
	}
	return state
}

// write creates, replaces and deletes files.
func (t takeover) write(files hostFiles) (err error) {
	for name, file := range files {
		if t.read(name) != file {
			err = errors.Join(err, file.writeTo(t.root+name))
		}
	}
	_ = unix.Rmdir(filepath.Dir(t.root + commandsFile)) // succeeds only if it is empty
	return err
}

func (f hostFile) writeTo(path string) error {
	if f == (hostFile{}) {
		return os.Remove(path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if f.link == "" {
		return cmp.Or(atomicfile.Write(path, []byte(f.text)), os.Chmod(path, f.mode))
	}
	_ = os.Remove(path) // Symlink reports a file that is still there
	return os.Symlink(f.link, path)
}

// keepalivedService is keepalived.service as the operator has set it up.
type keepalivedService struct {
	mainText string
	main     unitSettings // of the main file
	settings unitSettings // of the main file and the overrides
}

// readService reads keepalived.service without the drop-ins of takeover and those of keepmesh.service.
func (t takeover) readService() (service keepalivedService, err error) {
	fragment, err := t.property(keepalivedUnit, "FragmentPath")
	if err != nil {
		return service, err
	}
	service.mainText = fallbackUnit
	// A masked unit has no text. One that wraps an init script is generated, and has no [Install] section.
	for _, name := range []string{fragment, "/usr/lib/systemd/system/" + keepalivedUnit, "/lib/systemd/system/" + keepalivedUnit} {
		text, _ := os.ReadFile(t.root + name)
		if len(text) > 0 && !strings.HasPrefix(name, "/run/systemd/generator") {
			fragment, service.mainText = name, string(text)
			break
		}
	}
	service.main = parseUnit(fragment, service.mainText)
	overrides, err := t.overrides(keepalivedUnit)
	service.settings = slices.Concat(service.main, overrides)
	return service, err
}

// overrides returns the settings of the drop-ins that the operator has given a unit under this name.
func (t takeover) overrides(unit string) (settings unitSettings, err error) {
	names, err := t.property(unit, "DropInPaths")
	for name := range strings.FieldsSeq(names) {
		if filepath.Base(filepath.Dir(name)) != unit+".d" || t.isGenerated(name) {
			continue
		}
		text, err := os.ReadFile(t.root + name)
		if err != nil {
			return nil, fmt.Errorf("reading an override of %s: %w", unit, err)
		}
		settings = append(settings, parseUnit(name, string(text))...)
	}
	return settings, err
}

// filesForKeepmesh returns the changes that give keepalived.service to keepmesh.
func (t takeover) filesForKeepmesh(service keepalivedService, options *keepalivedFlags) hostFiles {
	files := hostFiles{
		defaultsFile: {text: defaultsDropIn(service.main, options.node.ConfigFile), mode: 0o644},
		commandsFile: {text: commandsDropIn(service.settings, t.binary, options), mode: 0o644},
		aliasLink:    {link: unitCopy},
		bootLink:     {link: unitCopy},
	}
	if !t.exists(unitCopy) || t.read(unitCopy).link == os.DevNull {
		files[unitCopy] = hostFile{text: generatedHeader + service.mainText, mode: 0o644}
	}
	if t.exists(manualUnit) {
		files[manualUnit+disabledSuffix] = t.read(manualUnit)
		files[manualUnit] = hostFile{}
	}
	if t.exists("/var/lib/dpkg/status") && !t.exists(policyFile) {
		files[policyFile] = hostFile{text: policyScript, mode: 0o755}
	}
	return files
}

// filesForKeepalived returns the changes that give keepalived.service back to keepalived.
func (t takeover) filesForKeepalived() hostFiles {
	files := hostFiles{bootLink: {}}
	for _, name := range []string{unitCopy, defaultsFile, commandsFile, policyFile} {
		if t.isGenerated(name) {
			files[name] = hostFile{}
		}
	}
	if t.read(aliasLink).link == unitCopy {
		files[aliasLink] = hostFile{}
	}
	if enabled := filepath.Dir(bootLink) + "/" + keepalivedUnit; t.isGenerated(unitCopy) && t.read(enabled).link == unitCopy {
		files[enabled] = hostFile{}
	}
	for from, to := range map[string]string{manualDropIn: manualDropIn + disabledSuffix, manualUnit + disabledSuffix: manualUnit} {
		if t.exists(from) {
			files[to] = t.read(from)
			files[from] = hostFile{}
		}
	}
	return files
}
