package host

import (
	"reflect"

	"github.com/keepmesh/keepmesh/config"
)

// ReloadEffect is a set of the things that a reload replaces when a setting of mesh.conf has changed.
type ReloadEffect uint8

// The effects.
const (
	NewSession  ReloadEffect = 1 << iota // the node's connections to the cluster
	NewListener                          // the HTTP listeners
	// ReadWhenUsed is the empty set. Code must take such a setting from the active configuration.
	ReadWhenUsed ReloadEffect = 0
)

// reloadEffects has the effect of each field of config.Mesh.
var reloadEffects = map[string]ReloadEffect{
	"ClusterName":     NewSession,
	"NodeName":        NewSession,
	"Bind":            NewSession,
	"BindTo":          NewSession,
	"Port":            NewSession,
	"Join":            NewSession,
	"BootstrapExpect": NewSession,
	"Role":            NewSession,
	"EncryptKeyFile":  NewSession,
	"TLS":             NewSession,
	"DataDir":         NewSession | NewListener,
	"Fault":           NewSession | NewListener,
	"HTTPListen":      NewListener,
	"MetricsListen":   NewListener,
	"HTTPTLS":         NewListener,
	"HTTPHosts":       NewListener,
	"HTTPPageOff":     NewListener,
	"Block":           ReadWhenUsed,
	"Fencing":         ReadWhenUsed,
	"LANProbe":        ReadWhenUsed,
	"FailoverSpeed":   ReadWhenUsed,
	"Probes":          ReadWhenUsed,
	"PushedCommands":  ReadWhenUsed,
	"Standalone":      ReadWhenUsed,
}

// IsNeeded reports whether a change of mesh.conf has the effect. nil stands for no such file.
func (e ReloadEffect) IsNeeded(from, to *config.Mesh) bool {
	if from == nil || to == nil {
		return from != to
	}
	before, after := reflect.ValueOf(*from), reflect.ValueOf(*to)
	for field, effects := range reloadEffects {
		if effects&e != 0 && !reflect.DeepEqual(before.FieldByName(field).Interface(), after.FieldByName(field).Interface()) {
			return true
		}
	}
	return false
}

// SessionConfig has the settings that a mesh session may keep, because their effect is NewSession.
type SessionConfig struct {
	ClusterName, NodeName   string
	BindTo                  []config.BindTarget
	Port, BootstrapExpect   int
	Role                    config.Role
	DataDir, EncryptKeyFile string
	TLS                     config.TLSFiles
}

// SessionConfigOf returns those settings of a mesh.conf.
func SessionConfigOf(m *config.Mesh) *SessionConfig {
	return &SessionConfig{
		ClusterName: m.ClusterName, NodeName: m.NodeName, BindTo: m.BindTo, Port: m.Port, BootstrapExpect: m.BootstrapExpect,
		Role: m.Role, DataDir: m.DataDir, EncryptKeyFile: m.EncryptKeyFile, TLS: m.TLS,
	}
}
