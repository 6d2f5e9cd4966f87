package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// Limits that keep a hostile or broken file from exhausting the machine's memory.
const (
	maxFileSize  = 64 << 20  // bytes of one file
	maxTotalSize = 128 << 20 // bytes of all files together
	maxLine      = 64 << 10  // bytes of one line
	maxFiles     = 4096      // the main file included
	maxOpened    = 16384     // files, each as often as it is included
	maxDepth     = 32        // nested includes
	maxBraces    = 1000      // blocks that are open at once; each missing } leaves one
	maxExpanded  = 32 << 20  // bytes that expansion may add in all
	expandedLine = 64        // bytes that a produced line costs beside its text
	maxNesting   = 100       // expansions that may produce one another
)

// Source provides the files of a configuration, from the local disk or from a Bundle. Names are
// slash-separated paths, and relative ones start at the directory of the main file.
type Source interface {
	// Main is the name of the first file.
	Main() string
	// Read returns the content of a file named by Main or Glob.
	Read(name string) (string, error)
	// Glob returns the sorted names that match a pattern, where dir is the directory of the
	// including file. If a directory cannot be listed, it returns an *fs.PathError along with the
	// other matches.
	Glob(dir, pattern string) ([]string, error)
	// dirOf returns the absolute directory of a file, if it is known.
	dirOf(name string) string
}

// Bundle is a self-contained copy of a configuration, with the main file and everything that it
// includes. Paths are relative to the main file's directory, or absolute for files outside it.
// Bundle implements Source.
type Bundle struct {
	Name  string       `json:"name"`          // base name of the main file
	Dir   string       `json:"dir,omitempty"` // where the main file was; absolute includes below it are found too
	Files []BundleFile `json:"files"`
}

// BundleFile is one file of a Bundle, with its content.
type BundleFile struct {
	Path string `json:"path"`
	Text string `json:"text"`
}

// Main returns the path of the top-level file.
func (b Bundle) Main() string { return b.Name }

// Read returns the content of a file, or an error that wraps fs.ErrNotExist.
func (b Bundle) Read(name string) (string, error) {
	i := slices.IndexFunc(b.Files, func(f BundleFile) bool { return f.Path == name })
	if i < 0 {
		return "", fmt.Errorf("%s: %w", name, fs.ErrNotExist)
	}
	return b.Files[i].Text, nil
}

// Glob returns the bundled files that match an include pattern, which is relative to dir.
func (b Bundle) Glob(dir, pattern string) ([]string, error) {
	if !path.IsAbs(pattern) {
		pattern = path.Join(dir, pattern)
	}
	patterns, err := expandBraces(pattern)
	var names []string
	for _, p := range patterns {
		for _, spelling := range b.spellings(path.Clean(p)) {
			literal := !wild(spelling) && !strings.Contains(spelling, `\`)
			for _, f := range b.Files {
				if f.Path == spelling || !literal && matchPath(spelling, f.Path) {
					names = append(names, f.Path)
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// spellings returns the forms in which the bundle may name the files of a clean pattern:
// relative below Dir, and absolute elsewhere.
func (b Bundle) spellings(pattern string) []string {
	switch {
	case b.Dir == "" || filepath.IsLocal(pattern):
		return []string{pattern}
	case !path.IsAbs(pattern): // it leaves Dir by ".."
		return append(b.spellings(path.Join("/", b.Dir, pattern)), pattern)
	}
	return []string{strings.TrimPrefix(pattern, strings.TrimSuffix(b.Dir, "/")+"/")}
}

// DefaultFile is the default path of keepalived.conf.
const DefaultFile = "/etc/keepalived/keepalived.conf"

type fileSource struct {
	main     string
	optional bool // a missing main file counts as empty
	anyMode  bool // the main file may be executable
}

// File returns the Source for a local file and its includes. Nothing is opened before Load.
func File(path string) Source { return fileSource{main: path} }

// OwnFile is File for a member of a mesh. A missing DefaultFile counts as empty, since a new host
// gets its configuration from the cluster.
func OwnFile(path string) Source { return fileSource{main: path, optional: path == DefaultFile} }

func (f fileSource) Main() string { return f.main }

func (f fileSource) Read(name string) (string, error) {
	text, err := readRegular(name, f.anyMode && name == f.main)
	if f.optional && name == f.main && errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return text, err
}

func (b Bundle) dirOf(name string) string {
	if path.IsAbs(name) || b.Dir == "" {
		return path.Dir(name)
	}
	return path.Join(b.Dir, path.Dir(name))
}

func (f fileSource) dirOf(name string) string {
	if abs, err := filepath.Abs(name); err == nil {
		return filepath.Dir(abs)
	}
	return filepath.Dir(name)
}

// ErrNotText is returned for what cannot be a configuration: a directory, a
// device, a binary file, or one that is too large.
var ErrNotText = errors.New("not a configuration file")

var errDirectory = fmt.Errorf("is a directory: %w", ErrNotText)

// readRegular reads a regular file or a pipe up to maxFileSize. Like keepalived, it refuses an
// executable file, unless anyMode is set.
func readRegular(name string, anyMode bool) (string, error) {
	st, err := os.Stat(name)
	if err != nil {
		return "", err
	}
	switch {
	case st.IsDir():
		return "", fmt.Errorf("%s %w", name, errDirectory)
	case st.Mode()&fs.ModeSocket != 0:
		return "", fmt.Errorf("%s is a socket: %w", name, ErrNotText)
	case st.Mode()&(fs.ModeDevice|fs.ModeCharDevice) != 0 && name != os.DevNull:
		return "", fmt.Errorf("%s is a device: %w", name, ErrNotText)
	case st.Mode().IsRegular() && st.Mode()&0o111 != 0 && !anyMode:
		return "", fmt.Errorf("%s is executable: %w", name, ErrNotText)
	case st.Size() > maxFileSize:
		return "", fmt.Errorf("%s has %d bytes, more than %d: %w", name, st.Size(), maxFileSize, ErrNotText)
	}
	pipe := st.Mode()&fs.ModeNamedPipe != 0
	flag := os.O_RDONLY
	if pipe {
		flag |= syscall.O_NONBLOCK // do not block on a FIFO without a writer
	}
	f, err := os.OpenFile(name, flag, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	var text strings.Builder
	text.Grow(int(st.Size()))
	if _, err := io.Copy(&text, io.LimitReader(f, maxFileSize+1)); err != nil {
		return "", err
	}
	if text.Len() > maxFileSize {
		return "", fmt.Errorf("%s has more than %d bytes: %w", name, maxFileSize, ErrNotText)
	}
	if pipe && text.Len() == 0 {
		return "", fmt.Errorf("%s is a pipe that nobody has written to: %w", name, ErrNotText)
	}
	return text.String(), nil
}

func (f fileSource) Glob(dir, pattern string) ([]string, error) {
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(dir, pattern)
	}
	patterns, err := expandBraces(pattern)
	var names []string
	seen := map[string]bool{}
	for _, p := range patterns {
		found, unlisted := globFiles(p)
		err = cmp.Or(err, unlisted)
		for _, n := range found {
			if !seen[n] {
				names, seen[n] = append(names, n), true
			}
		}
	}
	return names, err
}

// expandBraces expands {a,b} alternatives as GLOB_BRACE does.
func expandBraces(pattern string) ([]string, error) {
	out := []string{pattern}
	for i := 0; i < len(out); {
		open := strings.IndexByte(out[i], '{')
		if open < 0 {
			i++
			continue
		}
		depth, end := 0, -1
		cuts := []int{open}
		for j := open; j < len(out[i]) && end < 0; j++ {
			switch out[i][j] {
			case '{':
				depth++
			case '}':
				if depth--; depth == 0 {
					end = j
				}
			case ',':
				if depth == 1 {
					cuts = append(cuts, j)
				}
			}
		}
		if end < 0 || end == open+1 {
			i++
			continue
		}
		cuts = append(cuts, end)
		var alts []string
		for k := 0; k+1 < len(cuts); k++ {
			alts = append(alts, out[i][:open]+out[i][cuts[k]+1:cuts[k+1]]+out[i][end+1:])
		}
		out = slices.Replace(out, i, i+1, alts...)
		if limit := min(maxFiles, maxExpanded/len(pattern)); len(out) > limit {
			return nil, fmt.Errorf("its braces have more than %d alternatives", limit)
		}
	}
	return out, nil
}
