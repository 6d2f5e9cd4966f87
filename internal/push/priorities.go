package push

import (
	"cmp"
	"path/filepath"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// OtherPriorities returns the lowest priority that is configured for another node, by instance. It
// needs only this node's disk, and leaves out the nodes whose configuration is not there.
func OtherPriorities(t *Text) map[string]int {
	lowest := map[string]int{}
	for node, text := range storedTexts(t) {
		model := readAs(t, text, node)
		if model == nil {
			continue
		}
		for _, i := range model.Instances {
			lowest[i.Name] = min(cmp.Or(lowest[i.Name], i.Priority), i.Priority)
		}
	}
	return lowest
}

// readAs parses a text as another node does, and returns nil if that fails.
func readAs(t *Text, text *config.Bundle, node string) *config.Config {
	model, _ := config.Load(text, config.Options{NodeID: config.ReadingID(text, node, "", append(t.Others(), t.Name)...)})
	return model
}

// storedTexts returns the configurations of the other nodes, by name: the active version, or else
// their cached files.
func storedTexts(t *Text) map[string]*config.Bundle {
	texts := map[string]*config.Bundle{}
	if t.Version > 0 {
		if text, err := configstore.In(t.DataDir).Bundle(t.Version); err == nil {
			for _, node := range t.Others() {
				texts[node] = text
			}
		}
		return texts
	}
	names, _ := filepath.Glob(lastFilePath(t.DataDir, "*")) // the pattern is valid
	for _, name := range names {
		f, err := readLastFile(name)
		if err != nil {
			continue
		}
		if text, err := versions.Unpack(f.Packed); err == nil {
			texts[f.Node] = text
		}
	}
	return texts
}
