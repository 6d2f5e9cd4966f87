package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

func TestOpenTLSKeyOfTheMeshIsAnExposure(t *testing.T) {
	cfg := new(config.Mesh)
	cfg.TLS.Key = filepath.Join(t.TempDir(), "node.key")
	for mode, want := range map[os.FileMode]int{0o640: 0, 0o644: 1} {
		if err := errors.Join(os.WriteFile(cfg.TLS.Key, nil, mode), os.Chmod(cfg.TLS.Key, mode)); err != nil {
			t.Fatal(err)
		}
		if got := keyExposures(cfg, safepath.ThisUser); len(got) != want {
			t.Errorf("mode %04o has the exposures %v", mode, got)
		}
	}
}
