package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	homepage   = "https://github.com/keepmesh/keepmesh"
	maintainer = "keepmesh <keepmesh@users.noreply.github.com>" // the format needs an address; see SECURITY.md for contact
	license    = "Apache-2.0"
)

const (
	docs        = "/usr/share/doc/keepmesh" // the package's documentation directory
	scripts     = "deploy/packages/scripts" // the maintainer scripts, relative to the repository
	meshExample = "/etc/keepmesh/mesh.conf.example"

	keepalivedDropIns = "/usr/lib/systemd/system/keepalived.service.d"
)

const description = `High availability for floating addresses, compatible with keepalived
keepmesh runs a keepalived.conf: VRRP, IPVS, health checks and scripts. Its
nodes can also form a cluster, which prevents split-brain, fails over faster
and keeps one configuration for all nodes.`

// pack writes one package and returns its file name.
func (r release) pack(format, arch string, list []file) (string, error) {
	build := map[string]func(string, []file) (string, []byte, error){"deb": r.deb, "rpm": r.rpm}[format]
	if build == nil {
		return "", fmt.Errorf("unknown format; use one of %s", strings.Join(formats, ", "))
	}
	list = slices.DeleteFunc(slices.Clone(list), func(f file) bool { return f.only != "" && f.only != format })
	name, data, err := build(arch, list)
	if err != nil {
		return "", err
	}
	name = filepath.Join(r.dist, name)
	return name, os.WriteFile(name, data, 0o644)
}

// isConfig reports whether the package manager must preserve an operator's changes to the file.
func (f file) isConfig() bool { return strings.HasPrefix(f.path, "/etc/") }

// ownedDirectories returns the directories that a package with these files owns. rpm removes no others.
func ownedDirectories(list []file) []string {
	// /etc/keepalived is shared with keepalived's package. /etc/keepmesh is world-readable, because
	// commands run by ordinary users look for mesh.conf. Key files have stricter modes.
	owned := []string{"/etc/keepmesh", "/etc/keepalived", keepalivedDropIns}
	for _, f := range list {
		for dir := filepath.Dir(f.path); strings.HasPrefix(dir, docs) && !slices.Contains(owned, dir); dir = filepath.Dir(dir) {
			owned = append(owned, dir)
		}
	}
	return owned
}
