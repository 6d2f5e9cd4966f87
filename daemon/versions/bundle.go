package versions

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/keepmesh/keepmesh/config"
)

// Bundle is a config.Bundle whose JSON keeps every byte. JSON replaces the bytes of a string that are not
// UTF-8, so such a string is repeated in a Raw field. Without one, both types have the same JSON.
type Bundle struct {
	Name    string       `json:"name"`
	RawName []byte       `json:"raw_name,omitempty"`
	Dir     string       `json:"dir,omitempty"`
	RawDir  []byte       `json:"raw_dir,omitempty"`
	Files   []BundleFile `json:"files"`
}

// BundleFile is one file of a Bundle.
type BundleFile struct {
	Path    string `json:"path"`
	RawPath []byte `json:"raw_path,omitempty"`
	Text    string `json:"text"`
	Raw     []byte `json:"raw,omitempty"`
}

// BundleOf converts a configuration for JSON.
func BundleOf(b *config.Bundle) Bundle {
	packed := Bundle{Name: b.Name, RawName: rawUnlessUTF8(b.Name), Dir: b.Dir, RawDir: rawUnlessUTF8(b.Dir)}
	for _, f := range b.Files {
		packed.Files = append(packed.Files, BundleFile{Path: f.Path, RawPath: rawUnlessUTF8(f.Path), Text: f.Text, Raw: rawUnlessUTF8(f.Text)})
	}
	return packed
}

// Unpack reverses BundleOf.
func (b *Bundle) Unpack() *config.Bundle {
	unpacked := &config.Bundle{Name: cmp.Or(string(b.RawName), b.Name), Dir: cmp.Or(string(b.RawDir), b.Dir)}
	for _, f := range b.Files {
		unpacked.Files = append(unpacked.Files, config.BundleFile{Path: cmp.Or(string(f.RawPath), f.Path), Text: cmp.Or(string(f.Raw), f.Text)})
	}
	return unpacked
}

// NotUTF8 returns the path of the first file whose path or text is not UTF-8, or "" if there is none.
func NotUTF8(b *config.Bundle) string {
	at := slices.IndexFunc(b.Files, func(f config.BundleFile) bool { return !utf8.ValidString(f.Path) || !utf8.ValidString(f.Text) })
	if at < 0 {
		return ""
	}
	return b.Files[at].Path
}

func rawUnlessUTF8(s string) []byte {
	if utf8.ValidString(s) {
		return nil
	}
	return []byte(s)
}
