package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// licensesPath is the one file below /usr/share/doc that minimal Debian systems keep.
const licensesPath = docs + "/copyright"

// legalFile matches the names of licences and notices among the files that `go mod vendor` copies.
var legalFile = regexp.MustCompile(`(?i)^(COPYING|COPYLEFT|COPYRIGHT|LEGAL|LICEN[CS]E|NOTICE|PATENTS|ATTRIB)([-_.]\w+)?$`)

// licenses returns a file with keepmesh's licence, and those of Go and of every linked module.
// `go mod vendor` collects them, including those that apply only to one package of a module.
func (r release) licenses() (file, error) {
	own, err := os.ReadFile(filepath.Join(r.root, "LICENSE"))
	if err != nil {
		return file{}, err
	}
	text := bytes.NewBuffer(own)
	text.WriteString("\n\nTHIRD-PARTY NOTICES\n\nThe keepmesh binary contains the following software, unmodified.\n")
	if err := r.writeGoLicense(text); err != nil {
		return file{}, err
	}
	err = r.writeModuleLicenses(text)
	return file{path: licensesPath, mode: 0o644, data: text.Bytes()}, err
}

func (r release) writeGoLicense(text *bytes.Buffer) error {
	env, err := r.goCommand(runtime.GOARCH, "env", "GOVERSION", "GOROOT")
	if err != nil {
		return err
	}
	version, root := env[0], env[1]
	writeHeading(text, "Go runtime and standard library "+version, "https://go.dev/dl/"+version+".src.tar.gz")
	// Distributions move the top-level file, but leave the same text with the vendored packages.
	for _, dir := range []string{root, root + "/src/vendor/golang.org/x/net"} {
		if license, err := os.ReadFile(dir + "/LICENSE"); err == nil {
			patents, _ := os.ReadFile(dir + "/PATENTS") // an additional grant
			fmt.Fprintf(text, "\n%s\n%s", license, patents)
			return nil
		}
	}
	return fmt.Errorf("%s has no LICENSE; build with a toolchain from https://go.dev/dl", root)
}

func (r release) writeModuleLicenses(text *bytes.Buffer) error {
	vendor, err := os.MkdirTemp("", "licenses")
	if err != nil {
		return err
	}
	defer os.RemoveAll(vendor)
	if _, err := r.goCommand(runtime.GOARCH, "mod", "vendor", "-o", vendor); err != nil {
		return err
	}
	var modules []string
	for _, arch := range r.architectures {
		linked, err := r.goCommand(arch, "list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}{{end}}{{end}}", "./cmd/keepmesh")
		if err != nil {
			return err
		}
		modules = append(modules, linked...)
	}
	slices.Sort(modules)
	for _, module := range slices.Compact(modules) {
		path, version, _ := strings.Cut(module, " ")
		writeHeading(text, module, "https://pkg.go.dev/"+path+"@"+version+", or `go mod download "+path+"@"+version+"`")
		if err := writeLegalFiles(text, os.DirFS(filepath.Join(vendor, path))); err != nil {
			return fmt.Errorf("%s: %w", module, err)
		}
	}
	return nil
}

func writeHeading(text *bytes.Buffer, name, source string) {
	fmt.Fprintf(text, "\n%s\n%s\nSource: %s\n", strings.Repeat("=", 78), name, source)
}

func writeLegalFiles(text *bytes.Buffer, module fs.FS) error {
	before := text.Len()
	err := fs.WalkDir(module, ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !legalFile.MatchString(d.Name()) {
			return err
		}
		content, err := fs.ReadFile(module, path)
		fmt.Fprintf(text, "\n--- %s\n\n%s", path, content)
		return err
	})
	if err == nil && text.Len() == before {
		return errors.New("the module has no licence file, so it cannot be redistributed")
	}
	return err
}

// goCommand runs go in the repository with the settings of a release build, and returns its lines.
func (r release) goCommand(arch string, args ...string) ([]string, error) {
	cmd := exec.Command("go", args...)
	cmd.Dir = r.root
	cmd.Env = append(os.Environ(), "GOOS=linux", "GOARCH="+arch, "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", args[0], err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n"), nil
}
