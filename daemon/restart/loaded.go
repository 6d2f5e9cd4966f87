package restart

import (
	"unicode/utf8"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/facts"
	"github.com/keepmesh/keepmesh/daemon/inforce"
)

// Loaded is every input of the active configuration besides its text. With it, the next guardian
// arrives at the same settings without reading a file.
type Loaded struct {
	Host     string   `json:"host"`                // the host name at startup
	NodeName string   `json:"node_name,omitempty"` // in the mesh; empty without one, and with --node
	ReadAs   string   `json:"read_as"`             // the ID that @id lines were matched against
	Others   []string `json:"others,omitempty"`    // the other members' names

	// Mesh is mesh.conf with the policy that the cluster has agreed on; nil without a mesh. A
	// field that a later release adds to it is zero here, which must mean its default.
	Mesh      *config.Mesh `json:"mesh,omitempty"`
	OwnPolicy string       `json:"own_policy,omitempty"` // the fencing policy that mesh.conf names
	KeyLost   bool         `json:"key_lost,omitempty"`   // the mesh has been off since startup for lack of its key
	Mark      inforce.Mark `json:"mark"`

	// Written is the text of the files, if an error in it has kept a part of the previous
	// configuration active. It is nil if Daemon.Config is that text.
	Written *Bundle  `json:"written,omitempty"`
	Known   []string `json:"known,omitempty"` // the keys of the errors that have removed nothing

	Facts facts.Record `json:"facts,omitempty"`
	Names facts.Record `json:"names,omitempty"` // iproute2's name files

	// Interfaces has the interface that each subnet stands for; see config.Options.Chosen.
	Interfaces map[string]string `json:"interfaces,omitempty"`

	Awaited []Awaited `json:"awaited,omitempty"`
}

// Awaited is an unusable file, whose repair triggers a reload.
type Awaited string

// The files that a daemon can wait for.
const (
	MeshFile   Awaited = "mesh_file"
	KeyFile    Awaited = "key_file"
	ConfigFile Awaited = "config_file"
	// HostName stands for a change of the host's name. Releases before capability 10 ignore it.
	HostName Awaited = "host_name"
)

// Bundle is a config.Bundle whose JSON keeps every byte.
type Bundle struct {
	Name  string       `json:"name"`
	Dir   string       `json:"dir,omitempty"`
	Files []BundleFile `json:"files"`
}

// BundleFile is one file of a Bundle.
type BundleFile struct {
	Path string `json:"path"`
	Text string `json:"text"`
	Raw  []byte `json:"raw,omitempty"` // the text again if it is not UTF-8, which JSON would alter
}

// Pack converts a configuration for the handover.
func Pack(b *config.Bundle) Bundle {
	packed := Bundle{Name: b.Name, Dir: b.Dir}
	for _, f := range b.Files {
		file := BundleFile{Path: f.Path, Text: f.Text}
		if !utf8.ValidString(f.Text) {
			file.Raw = []byte(f.Text)
		}
		packed.Files = append(packed.Files, file)
	}
	return packed
}

// Unpack reverses Pack.
func (b *Bundle) Unpack() *config.Bundle {
	unpacked := &config.Bundle{Name: b.Name, Dir: b.Dir}
	for _, f := range b.Files {
		file := config.BundleFile{Path: f.Path, Text: f.Text}
		if f.Raw != nil {
			file.Text = string(f.Raw)
		}
		unpacked.Files = append(unpacked.Files, file)
	}
	return unpacked
}
