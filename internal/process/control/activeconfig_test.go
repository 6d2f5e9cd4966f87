package control

import (
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

func TestConfigHashCoversIncludes(t *testing.T) {
	b := config.Bundle{Files: []config.BundleFile{{Path: "k.conf", Text: "a"}, {Path: "x", Text: "b"}}}
	before := configstore.Hash(&b)
	b.Files[1].Text = "c"
	if configstore.Hash(&b) == before {
		t.Error("an included file changed, but the configuration hash did not")
	}
}
