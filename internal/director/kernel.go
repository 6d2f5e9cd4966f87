package director

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/director/balance"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// ipvsVariable set to "memory" replaces the kernel's IPVS table with one in memory, for tests and
// measurements on hosts without IPVS. Nothing is balanced then. "memory:FILE" also appends every
// change to a file.
const ipvsVariable = "KEEPMESH_IPVS"

func openIPVS(g *config.Global) (ipvs.Kernel, error) {
	if how, file, _ := strings.Cut(os.Getenv(ipvsVariable), ":"); how == "memory" {
		r := ipvs.NewRecorder()
		if file == "" {
			return r, nil
		}
		f, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err != nil {
			return nil, err
		}
		r.Record(f)
		return r, nil
	}
	netns := g.IPVSNamespace()
	if netns != "" && !strings.Contains(netns, "/") {
		netns = filepath.Join("/run/netns", netns)
	}
	return ipvs.Open(ipvs.Options{NetNS: netns, LoadModule: true, ReceiveBuffer: g.ReceiveBuffer("lvs_netlink_cmd")}), nil
}

// OpenOwnIPVS opens the table of the daemon's own network namespace.
func OpenOwnIPVS() (ipvs.Kernel, error) { return openIPVS(&config.Global{}) }

// Purge removes the virtual servers that a dead daemon with this configuration may have left,
// and restores the sysctls of its drains; see balance.Purge.
func Purge(ctx context.Context, model *config.Config, runDir string) (services int, err error) {
	k, err := openIPVS(&model.Global)
	if err != nil {
		return 0, err
	}
	defer k.Close()
	services, err = balance.Purge(ctx, model, k)
	stateFile := filepath.Join(runDir, lvsFile)
	return services, errors.Join(err, balance.RestoreSysctls(stateFile, k), balance.MarkStopped(stateFile))
}
