// Command packages builds a deb and an rpm for each architecture, and one OCI image
// for all of them. The output is reproducible: the same commit gives the same bytes.
//
// It packages the binaries that `make packages` has built; see the Makefile.
package main

import (
	"bytes"
	"compress/gzip"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// architectures are GOARCH values, which OCI images also use. arm is built for ARMv6, so that it
// runs on every Raspberry Pi.
var architectures = []string{"amd64", "arm64", "arm"}

// formats are the supported output formats.
var formats = []string{"deb", "rpm", "oci"}

// release holds the settings shared by all packages of one run.
type release struct {
	version string    // in package syntax; see packageVersion
	at      time.Time // the commit time
	root    string    // the repository's root directory
	dist    string    // contains ARCH/keepmesh, and receives the packages

	architectures, formats []string
}

// file is a file that a package installs.
type file struct {
	path string
	mode fs.FileMode
	data []byte
	only string // deb or rpm; empty for both
}

func main() {
	var r release
	described := flag.String("version", "", "output of git describe for the commit")
	epoch := flag.Int64("epoch", 0, "time of the commit in seconds: SOURCE_DATE_EPOCH")
	flag.StringVar(&r.root, "root", "../..", "the repository")
	flag.StringVar(&r.dist, "dist", "../../dist", "where ARCH/keepmesh is, and the packages go")
	tool := flag.String("tool", "../../bin/keepmesh", "a keepmesh that runs here: it prints the manual pages and completions")
	arch := flag.String("arch", strings.Join(architectures, ","), "for which architectures")
	only := flag.String("formats", strings.Join(formats, ","), "what to make")
	flag.Parse()
	r.architectures, r.formats = strings.Split(*arch, ","), strings.Split(*only, ",")
	for _, format := range r.formats {
		if !slices.Contains(formats, format) {
			fmt.Fprintf(os.Stderr, "packages: unknown format %q; use %s\n", format, strings.Join(formats, ", "))
			os.Exit(2)
		}
	}
	r.at = time.Unix(*epoch, 0).UTC()
	r.version = packageVersion(*described, r.at)
	if err := r.build(*tool); err != nil {
		fmt.Fprintln(os.Stderr, "packages:", err)
		os.Exit(1)
	}
}

func (r release) build(tool string) error {
	common, err := r.files(func(args ...string) ([]byte, error) {
		out, err := exec.Command(tool, args...).Output()
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w", tool, strings.Join(args, " "), err)
		}
		return out, nil
	})
	if err != nil {
		return err
	}
	licenses, err := r.licenses()
	if err != nil {
		return fmt.Errorf("collecting the licences: %w", err)
	}
	common = append(common, licenses)
	binaries := map[string]file{}
	for _, arch := range r.architectures {
		data, err := os.ReadFile(filepath.Join(r.dist, arch, "keepmesh"))
		if err != nil {
			return err
		}
		binaries[arch] = file{path: "/usr/bin/keepmesh", mode: 0o755, data: data}
		for _, format := range r.formats {
			if format == "oci" {
				continue // one image covers all architectures
			}
			name, err := r.pack(format, arch, append([]file{binaries[arch]}, common...))
			if err != nil {
				return fmt.Errorf("%s for %s: %w", format, arch, err)
			}
			fmt.Println(name)
		}
	}
	if !slices.Contains(r.formats, "oci") {
		return nil
	}
	name, err := r.image(binaries, licenses)
	if err != nil {
		return fmt.Errorf("image: %w", err)
	}
	fmt.Println(name)
	return nil
}

const (
	ifdownHook = "/etc/network/if-down.d/keepmesh"
	// ifupdown2 runs that one only after it has taken the link down.
	ifupdown2Hook      = "/etc/network/if-pre-down.d/keepmesh"
	networkManagerHook = "/usr/lib/NetworkManager/dispatcher.d/pre-down.d/keepmesh"
)

// formatOf has the repository's files that only one format installs.
var formatOf = map[string]string{ifdownHook: "deb", ifupdown2Hook: "deb"}

// testNames matches the comments with which the manual's source names the tests of a statement.
var testNames = regexp.MustCompile(` ?<!-- Test[\w ]+ -->`)

// files returns every file to install except the binary. ask runs keepmesh to generate some of them.
func (r release) files(ask func(args ...string) ([]byte, error)) ([]file, error) {
	var all []file
	installed := map[string]string{} // by the path in the repository
	pages := map[int]string{}        // that path, by the index of a page in all
	for _, f := range []struct{ from, to, only string }{
		{"deploy/systemd/keepmesh.service", "/usr/lib/systemd/system/", ""},
		{"deploy/systemd/keepmesh-leftovers.service", "/usr/lib/systemd/system/", ""},
		{"deploy/systemd/keepmesh-exclusive.service", "/usr/lib/systemd/system/", ""},
		{"deploy/systemd/yield-to-keepmesh.conf", keepalivedDropIns + "/", ""},
		{"deploy/systemd/keepmesh-keepalived-may-start", "/usr/libexec/", ""},
		{"deploy/systemd/keepmesh-witness@.service", "/usr/lib/systemd/system/", ""},
		{"deploy/systemd/keepmesh-setup-witness@.service", "/usr/lib/systemd/system/", ""},
		{"deploy/firewall/keepmesh.xml", "/usr/lib/firewalld/services/", ""},
		{"deploy/firewall/keepmesh.ufw", "/etc/ufw/applications.d/keepmesh", ""},
		// Named after this package, so that it does not conflict with keepalived's file.
		{"deploy/dbus/org.keepalived.Vrrp1.conf", "/usr/share/dbus-1/system.d/keepmesh.conf", ""},
		{"deploy/needrestart/keepmesh.conf", "/etc/needrestart/conf.d/", ""},
		{"deploy/ifupdown/keepmesh", ifdownHook, ""},
		{"deploy/ifupdown/keepmesh", ifupdown2Hook, ""},
		{"deploy/networkmanager/keepmesh", networkManagerHook, ""},
		{"README.md", docs + "/", ""},
		{"CHANGELOG.md", docs + "/", ""},
		{"docs", docs, ".md"},
		{"docs", docs, ".png"},
		{"deploy/examples/mesh/lb1.conf", meshExample, ""},
		{"deploy/examples", docs + "/examples", ""},
		{"deploy/systemd/keepalived.service.d", docs + "/examples/keepalived.service.d", ""},
		{"deploy/systemd/keepmesh.service.d/hardening.conf", docs + "/examples/keepmesh.service.d/hardening.conf", ""},
		// Operators copy that whole directory, and with this drop-in the service needs a user first.
		{"deploy/systemd/keepmesh.service.d/unprivileged.conf", docs + "/examples/unprivileged.conf", ""},
		{"deploy/ansible", docs + "/examples/ansible", ""},
		{"deploy/prometheus", docs + "/examples/prometheus", ""},
	} {
		from := filepath.Join(r.root, f.from)
		err := filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
			if path == filepath.Join(r.root, "docs/internals") { // for contributors, who have the repository
				return fs.SkipDir
			}
			if err != nil || d.IsDir() || f.only != "" && filepath.Ext(path) != f.only {
				return err
			}
			data, err := os.ReadFile(path)
			to := f.to + strings.TrimPrefix(path, from)
			if strings.HasSuffix(f.to, "/") {
				to = f.to + filepath.Base(path)
			}
			if f.from == "docs" && to == docs+"/README.md" { // the project's README has that name
				to = docs + "/index.md"
			}
			if f.only == ".md" {
				data = testNames.ReplaceAll(data, nil)
			}
			source := f.from + strings.TrimPrefix(path, from)
			installed[source] = to
			if path != from {
				installed[filepath.Dir(source)] = filepath.Dir(to)
			}
			if filepath.Ext(path) == ".md" {
				pages[len(all)] = source
			}
			mode := fs.FileMode(0o644)
			if bytes.HasPrefix(data, []byte("#!")) {
				mode = 0o755
			}
			all = append(all, file{path: to, mode: mode, data: data, only: formatOf[to]})
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for n, source := range pages {
		all[n].data = relink(all[n].data, source, installed)
	}
	for _, f := range []struct {
		args, to, only string
	}{
		{"completion bash", "/usr/share/bash-completion/completions/keepmesh", ""},
		{"completion fish", "/usr/share/fish/vendor_completions.d/keepmesh.fish", ""},
		{"completion zsh", "/usr/share/zsh/vendor-completions/_keepmesh", "deb"},
		{"completion zsh", "/usr/share/zsh/site-functions/_keepmesh", "rpm"},
		{"man keepmesh", "/usr/share/man/man8/keepmesh.8.gz", ""},
		{"man mesh.conf", "/usr/share/man/man5/mesh.conf.5.gz", ""},
		{"man keepmesh-keywords", "/usr/share/man/man5/keepmesh-keywords.5.gz", ""},
	} {
		data, err := ask(strings.Fields(f.args)...)
		if err != nil {
			return nil, err
		}
		if strings.HasSuffix(f.to, ".gz") {
			data = compress(data)
		}
		all = append(all, file{path: f.to, mode: 0o644, data: data, only: f.only})
	}
	return all, nil
}

// compress returns gzip data without a file name or timestamp.
func compress(data []byte) []byte {
	var out bytes.Buffer // writes cannot fail
	w, _ := gzip.NewWriterLevel(&out, gzip.BestCompression)
	_, _ = w.Write(data)
	_ = w.Close()
	return out.Bytes()
}

// packageVersion converts the output of git describe to a version that deb and rpm
// sort in commit order: v1.2.0-rc1 before v1.2.0 before v1.2.0-3-gabc1234. Without a
// tag it uses the commit time, and sorts before every release.
func packageVersion(described string, at time.Time) string {
	text, dirty := strings.CutSuffix(described, "-dirty")
	v, tagged := strings.CutPrefix(text, "v")
	if !tagged || v == "" || v[0] < '0' || v[0] > '9' {
		v = "0~" + at.Format("20060102150405")
		if text != "" {
			v += "." + strings.ReplaceAll(text, "-", ".")
		}
	} else {
		tag, commits := v, ""
		if parts := strings.Split(v, "-"); len(parts) > 2 && strings.HasPrefix(parts[len(parts)-1], "g") {
			tag = strings.Join(parts[:len(parts)-2], "-")
			commits = "+" + strings.Join(parts[len(parts)-2:], ".")
		}
		v = strings.ReplaceAll(strings.Replace(tag, "-", "~", 1), "-", ".") + commits
	}
	if dirty {
		v += "+dirty"
	}
	return v
}
