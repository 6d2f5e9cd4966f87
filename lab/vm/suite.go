package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/lab/script"
)

// SuiteVariable names a Debian suite, such as bullseye or trixie-backports, whose kernel the guest
// gets instead of that of this machine's suite.
const SuiteVariable = "KEEPMESH_VM_SUITE"

// kernelPart matches the dependencies that belong to one kernel. Newer ones are split into several packages.
var kernelPart = regexp.MustCompile(`(?m)^\s*(?:Pre)?Depends: (linux-(?:image|base|binary|modules)-\d\S*)`)

// suiteKernel returns the cloud kernel of a suite, from the cache or by download. It keeps this
// machine's kmod, which must run with this machine's libraries.
func suiteKernel(ctx context.Context, cache, suite string, own Kernel) Kernel {
	dir := filepath.Join(cache, "suite-"+suite)
	if _, err := os.Stat(dir); err != nil {
		downloadSuite(ctx, suite, dir, own.Kmod)
	}
	k := script.Must(openKernel(dir))
	k.Kmod = own.Kmod
	return k
}

func downloadSuite(ctx context.Context, suite, dir, kmod string) {
	mirrors := strings.Fields(tool(ctx, "", "apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"))
	if len(mirrors) == 0 {
		script.Check(errors.New("apt knows no mirror of Debian; run apt-get update"))
	}
	temp := script.Must(os.MkdirTemp(filepath.Dir(dir), "download-"))
	defer os.RemoveAll(temp)
	sources := filepath.Join(temp, "sources.list")
	script.Check(os.WriteFile(sources, fmt.Appendf(nil, "deb %s %s main\n", mirrors[0], suite), 0o644))
	apt := privateApt(ctx, temp, "amd64", "-o", "Dir::Etc::SourceList="+sources, "-o", "Dir::Etc::SourceParts="+os.DevNull)
	packages := []string{kernelPackage}
	for n := 0; n < len(packages); n++ {
		for _, match := range kernelPart.FindAllStringSubmatch(apt("apt-cache", "depends", packages[n]), -1) {
			if !slices.Contains(packages, match[1]) {
				packages = append(packages, match[1])
			}
		}
	}
	apt(append([]string{"apt-get", "-qq", "download"}, packages[1:]...)...)
	for _, deb := range script.Must(filepath.Glob(filepath.Join(temp, "*.deb"))) {
		tool(ctx, temp, "dpkg-deb", "-x", deb, "tree")
	}
	indexModules(ctx, temp, filepath.Join(temp, "tree"), kmod)
	script.Check(os.Rename(filepath.Join(temp, "tree"), dir))
}

// privateApt returns a function that runs apt's programs in temp with a state of their own, so that the
// machine's architectures and sources stay as they are.
func privateApt(ctx context.Context, temp, arch string, more ...string) func(argv ...string) string {
	for _, name := range []string{"lists/partial", "archives/partial", "tree"} {
		script.Check(os.MkdirAll(filepath.Join(temp, name), 0o755))
	}
	script.Check(os.WriteFile(filepath.Join(temp, "status"), nil, 0o644))
	options := []string{
		"-o", "APT::Architecture=" + arch, "-o", "APT::Architectures=" + arch, "-o", "APT::Sandbox::User=root",
		"-o", "Dir::State=" + temp, "-o", "Dir::State::status=" + temp + "/status", "-o", "Dir::Cache=" + temp,
	}
	apt := func(argv ...string) string { return tool(ctx, temp, slices.Concat(argv, options, more)...) }
	apt("apt-get", "-qq", "update")
	return apt
}
