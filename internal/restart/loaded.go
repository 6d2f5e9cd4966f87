package restart

import (
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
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
	Mesh      *config.Mesh  `json:"mesh,omitempty"`
	OwnPolicy string        `json:"own_policy,omitempty"` // the fencing policy that mesh.conf names
	KeyLost   bool          `json:"key_lost,omitempty"`   // the mesh has been off since startup for lack of its key
	Mark      versions.Mark `json:"mark"`

	// Written is the text of the files, if an error in it has kept a part of the previous
	// configuration active. It is nil if Daemon.Config is that text.
	Written *versions.Bundle `json:"written,omitempty"`
	Known   []string         `json:"known,omitempty"` // the keys of the errors that have removed nothing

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
	// HostName stands for a change of the host's name.
	HostName Awaited = "host_name"
)
