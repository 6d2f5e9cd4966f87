package recipes

import "fmt"

// publishScript replaces the contents of a host's own apt repository. Its arguments are a version and a text
// for nginx's configuration. As in Debian, a new kernel is a package with a new name, on which the new version
// of a metapackage depends. The metapackage has a configuration file that changes with each version.
const publishScript = `#!/bin/sh
set -e
version=$1
umask 022
rm -rf /srv/repo /run/build
mkdir -p /srv/repo /run/build/image/DEBIAN /run/build/meta/DEBIAN /run/build/meta/etc/nginx/conf.d
cd /run/build
echo "$2" >meta/etc/nginx/conf.d/sample.conf
echo "$version" >meta/etc/sample.conf
echo /etc/sample.conf >meta/DEBIAN/conffiles
build() { # DIRECTORY NAME DEPENDENCY
	file=$2_$version.deb
	printf 'Package: %s\nVersion: %s\nDepends: %s\nArchitecture: all\nMaintainer: root\nDescription: sample\n' "$2" "$version" "$3" >"$1/DEBIAN/control"
	dpkg-deb --build "$1" "/srv/repo/$file"
	cat "$1/DEBIAN/control" - >>/srv/repo/Packages <<EOF
Filename: ./$file
Size: $(stat -c %s "/srv/repo/$file")
SHA256: $(sha256sum <"/srv/repo/$file" | cut -d' ' -f1)

EOF
}
build image "sample-kernel-$version" dpkg
build meta sample-kernel "sample-kernel-$version"
`

// installKernel makes a local repository the only source of each node, and installs version 1 of its kernel.
// It edits that package's configuration file, so that dpkg asks about it at each update.
func (s *site) installKernel() {
	s.t.Helper()
	for _, name := range s.nodes {
		s.write(name, "/root/publish", publishScript)
		s.write(name, "/etc/apt/sources.list", "deb [trusted=yes] copy:/srv/repo ./\n")
		s.run(name, "rm -f /etc/apt/sources.list.d/* && ./publish 1 && apt-get update && apt-get -y install sample-kernel && echo edited >/etc/sample.conf")
	}
}

// publishKernel offers an update to all nodes, and leaves their package lists outdated. The update adds
// nginxConfig to the service's configuration.
func (s *site) publishKernel(version int, nginxConfig string) {
	s.t.Helper()
	for _, name := range s.nodes {
		s.run(name, fmt.Sprintf("./publish %d '%s'", version, nginxConfig))
	}
}

// hasKernel fails unless a host has that version of the kernel, and still has the edited file.
func (s *site) hasKernel(name string, version int) {
	s.t.Helper()
	got := s.run(name, `dpkg-query -Wf '${Version} ${db:Status-Status} ' sample-kernel && cat /etc/sample.conf`)
	if want := fmt.Sprintf("%d installed edited", version); got != want {
		s.t.Errorf("the kernel of %s: got %q, want %q", name, got, want)
	}
}
