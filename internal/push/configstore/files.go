package configstore

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// Hash identifies a configuration with all its included files.
func Hash(b *config.Bundle) string {
	h := sha256.New()
	for _, f := range b.Files {
		fmt.Fprintf(h, "%s\n%d\n%s", f.Path, len(f.Text), f.Text)
	}
	return hex.EncodeToString(h.Sum(nil))[:12]
}

// TextHash is like Hash, but does not depend on the name of the main file.
func TextHash(b *config.Bundle) string {
	unnamed := config.Bundle{Files: slices.Clone(b.Files)}
	for n := range unnamed.Files {
		if unnamed.Files[n].Path == b.Name {
			unnamed.Files[n].Path = ""
		}
	}
	return Hash(&unnamed)
}

// about is the content of version.json, the metadata of a stored version.
type about struct {
	Hash  string   `json:"hash"`
	Name  string   `json:"name"`
	Dir   string   `json:"dir,omitempty"`
	Files []string `json:"files"`
	// Exact repeats the names, without the texts, if one of them is not UTF-8.
	Exact *versions.Bundle `json:"exact,omitempty"`
}

// aboutOf returns the metadata of a configuration.
func aboutOf(b *config.Bundle) about {
	a := about{Hash: Hash(b), Name: b.Name, Dir: b.Dir}
	names := &config.Bundle{Name: b.Name, Dir: b.Dir}
	for _, f := range b.Files {
		a.Files = append(a.Files, f.Path)
		names.Files = append(names.Files, config.BundleFile{Path: f.Path})
	}
	if versions.NotUTF8(names) != "" || !utf8.ValidString(b.Dir) {
		a.Exact = new(versions.BundleOf(names))
	}
	return a
}

// names returns the configuration without its texts.
func (a *about) names() *config.Bundle {
	if a.Exact != nil {
		return a.Exact.Unpack()
	}
	b := &config.Bundle{Name: a.Name, Dir: a.Dir}
	for _, name := range a.Files {
		b.Files = append(b.Files, config.BundleFile{Path: name})
	}
	return b
}

const outside = "root" // subdirectory for files that are included by absolute path

func place(name string) (string, error) {
	if path.IsAbs(name) {
		return filepath.Join(outside, path.Clean(name)), nil
	}
	if !filepath.IsLocal(name) {
		return "", fmt.Errorf("%s: an included file is outside the configuration's directory", name)
	}
	return filepath.Join("files", name), nil
}

func (d Disk) version(n uint64) string { return filepath.Join(d.dir, "v"+strconv.FormatUint(n, 10)) }

// unproven is an empty marker file in a version that was never active on this node. Removing it
// needs no disk space.
const unproven = "unproven"

// proven marks the active version, or the rollback target of a trial, as a possible fallback.
func (d Disk) proven(j *Journal) {
	n := j.Version
	if j.Trial != nil {
		n = j.Trial.Former
	}
	_ = os.Remove(filepath.Join(d.version(n), unproven)) // usually already gone
	if _, err := os.Stat(d.copyOf(n)); n > 0 && err != nil {
		if b, err := d.plain(n); err == nil { // a release before capability 3 stored it without a copy
			_ = d.saveCopy(n, b) // retried with the next change
		}
	}
}

// provenVersions returns the versions that were active on this node, in order. All versions from a
// release before capability 3 count.
func (d Disk) provenVersions() []uint64 {
	return slices.DeleteFunc(d.versions(), func(n uint64) bool {
		_, err := os.Lstat(filepath.Join(d.version(n), unproven))
		return err == nil
	})
}

// Save stores a version atomically, as plain files that only root can read.
func (d Disk) Save(n uint64, b *config.Bundle) error {
	a := aboutOf(b)
	if has, err := d.about(n); err == nil && has.Hash == a.Hash {
		_, err := d.plain(n)
		_, wrong := d.readCopy(n)
		if err == nil && wrong == nil {
			return nil
		}
	}
	if err := safepath.MkdirAll(d.dir, 0o700); err != nil {
		return fmt.Errorf("data_dir: %w", err)
	}
	tmp, err := os.MkdirTemp(d.dir, ".new-")
	if err != nil {
		return fmt.Errorf("storing version %d: %w", n, err)
	}
	defer os.RemoveAll(tmp)
	dirs := map[string]bool{tmp: true}
	for _, f := range b.Files {
		at, err := place(f.Path)
		if err != nil {
			return err
		}
		file := filepath.Join(tmp, at)
		for dir := filepath.Dir(file); !dirs[dir]; dir = filepath.Dir(dir) {
			dirs[dir] = true
		}
		if err := safepath.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			return fmt.Errorf("storing version %d: %w", n, err)
		}
		if err := writeAt(file, []byte(f.Text), 0, os.O_TRUNC); err != nil {
			return fmt.Errorf("storing version %d: %w", n, err)
		}
	}
	text, err := json.MarshalIndent(&a, "", "  ")
	if err == nil {
		err = writeAt(filepath.Join(tmp, "version.json"), append(text, '\n'), 0, os.O_TRUNC)
	}
	if err == nil {
		err = writeAt(filepath.Join(tmp, unproven), nil, 0, os.O_TRUNC)
	}
	for dir := range dirs {
		if err == nil {
			err = atomicfile.SyncDir(dir)
		}
	}
	if err == nil {
		err = d.saveCopy(n, b)
	}
	if err == nil {
		err = os.RemoveAll(d.version(n))
	}
	if err == nil {
		err = os.Rename(tmp, d.version(n))
	}
	if err == nil {
		err = atomicfile.SyncDir(d.dir)
	}
	if err != nil {
		return fmt.Errorf("storing version %d: %w", n, err)
	}
	return nil
}

func (d Disk) about(n uint64) (about, error) {
	var a about
	text, err := os.ReadFile(filepath.Join(d.version(n), "version.json"))
	if err == nil {
		err = json.Unmarshal(text, &a)
	}
	return a, err
}

// Bundle reads a version. If its files were modified, it reads the copy instead.
func (d Disk) Bundle(n uint64) (*config.Bundle, error) {
	b, err := d.plain(n)
	if err != nil {
		if whole, wrong := d.readCopy(n); wrong == nil {
			return whole, nil
		}
	}
	return b, err
}

func (d Disk) plain(n uint64) (*config.Bundle, error) {
	a, err := d.about(n)
	if err != nil {
		return nil, fmt.Errorf("version %d is not on this disk: %w", n, err)
	}
	b := a.names()
	for i, f := range b.Files {
		at, err := place(f.Path)
		if err != nil {
			return nil, err
		}
		text, err := os.ReadFile(filepath.Join(d.version(n), at))
		if err != nil {
			return nil, fmt.Errorf("version %d is not complete on this disk: %w", n, err)
		}
		b.Files[i].Text = string(text)
	}
	if Hash(b) != a.Hash {
		return nil, fmt.Errorf("version %d on this disk was modified: %s", n, d.version(n))
	}
	return b, nil
}

// Tidy removes old versions. It keeps the active one, the rollback target, and the newest few of
// both the proven and the unproven ones. undone lists the versions that the cluster rolled back,
// which a release before capability 3 did not mark.
func (d Disk) Tidy(undone ...uint64) {
	j, err := d.Journal()
	if err != nil {
		return // it is unknown which versions are needed
	}
	spare := 3
	if j.IsBranched() {
		spare = 100 // after a restore, they show which of the peer's versions the active one builds on
	}
	needed := []uint64{j.Version}
	if j.Trial != nil {
		needed = append(needed, j.Trial.Former)
	}
	defer d.tidyCopies(needed)
	proven := d.provenVersions()
	var good, bad []uint64
	for _, n := range d.versions() {
		switch {
		case slices.Contains(needed, n):
		case slices.Contains(undone, n):
			_ = os.RemoveAll(d.version(n)) // retried next time
		case slices.Contains(proven, n):
			good = append(good, n)
		default:
			bad = append(bad, n)
		}
	}
	for _, some := range [][]uint64{good, bad} {
		for i := 0; i < len(some)-spare; i++ {
			_ = os.RemoveAll(d.version(some[i]))
		}
	}
}

// versions returns the stored versions, in order.
func (d Disk) versions() []uint64 {
	entries, _ := os.ReadDir(d.dir)
	var have []uint64
	for _, e := range entries {
		text, ok := strings.CutPrefix(e.Name(), "v")
		if n, err := strconv.ParseUint(text, 10, 64); ok && err == nil {
			have = append(have, n)
		}
	}
	slices.Sort(have)
	return have
}

// writeAt writes into a file, which keeps its size unless the flag is O_TRUNC.
func writeAt(name string, text []byte, at int64, flag int) error {
	f, err := safepath.OpenFile(name, os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(text, at)
	if err == nil {
		err = f.Sync()
	}
	return cmp.Or(err, f.Close())
}

// Each version is stored a second time, as one file. After a power failure or an accidental edit, a
// node that starts alone has no other source for it.

func (d Disk) copies() string { return filepath.Join(d.dir, "copies") }

func (d Disk) copyOf(n uint64) string {
	return filepath.Join(d.copies(), strconv.FormatUint(n, 10)+".json.gz")
}

type copied struct {
	Hash   string           `json:"hash"`
	Bundle *versions.Bundle `json:"bundle"`
}

func (d Disk) saveCopy(n uint64, b *config.Bundle) error {
	var text bytes.Buffer
	z := gzip.NewWriter(&text)
	if err := json.NewEncoder(z).Encode(&copied{Hash(b), new(versions.BundleOf(b))}); err != nil {
		return err
	}
	if err := z.Close(); err != nil {
		return err
	}
	if err := safepath.MkdirAll(d.copies(), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(d.copyOf(n), text.Bytes())
}

func (d Disk) readCopy(n uint64) (*config.Bundle, error) {
	f, err := os.Open(d.copyOf(n))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		return nil, err
	}
	var c copied
	if err := json.NewDecoder(z).Decode(&c); err != nil {
		return nil, err
	}
	if c.Bundle == nil || Hash(c.Bundle.Unpack()) != c.Hash {
		return nil, fmt.Errorf("%s is damaged", d.copyOf(n))
	}
	return c.Bundle.Unpack(), nil
}

// tidyCopies removes the copies of deleted versions, except those that are needed.
func (d Disk) tidyCopies(needed []uint64) {
	keep := map[string]bool{}
	for _, n := range append(d.versions(), needed...) {
		keep[d.copyOf(n)] = true
	}
	entries, _ := os.ReadDir(d.copies())
	for _, e := range entries {
		if name := filepath.Join(d.copies(), e.Name()); !keep[name] && strings.Contains(e.Name(), ".json.gz") {
			_ = os.Remove(name) // retried next time
		}
	}
}
