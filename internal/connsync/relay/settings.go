package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
	"github.com/keepmesh/keepmesh/netif"
)

const (
	sysctlDir = "ipv4/vs/"
	// stateFile, in the run directory, exists while the kernel has anything of a Relay. It has the
	// previous values of the settings that were changed, so that they survive a crash.
	stateFile = "keep-connections.json"
)

type setting struct{ name, value string }

// settings make the kernel report each connection with its first packet after the handshake, in one
// stream of version 1.
func settings(timeouts lvs.Timeouts) []setting {
	return []setting{
		{"sync_refresh_period", strconv.Itoa(refreshPeriod(timeouts))},
		{"sync_threshold", "0 0"},
		{"sync_persist_mode", "0"},
		{"sync_version", "1"},
		{"sync_ports", "1"},
		{"sync_sock_size", "0"},
	}
}

// refreshPeriod returns sync_refresh_period. The kernel reports a new entry, and so a marker, only if
// its timeout exceeds either that period or 10 s (ip_vs_sync_conn_needed).
func refreshPeriod(timeouts lvs.Timeouts) (seconds int) {
	const alwaysReportedAbove = 10
	seconds = int(conntable.RefreshPeriod.Seconds())
	for _, timeout := range []uint32{timeouts.TCP, timeouts.UDP} {
		if timeout > 0 && timeout <= alwaysReportedAbove {
			seconds = min(seconds, max(int(timeout)-1, 1))
		}
	}
	return seconds
}

func readSetting(k ipvs.Kernel, name string) (string, error) {
	value, err := k.Sysctl(ipvs.Sysctl(sysctlDir + name))
	return strings.Join(strings.Fields(value), " "), err
}

func writeSetting(k ipvs.Kernel, name, value string) error {
	if err := k.SetSysctl(ipvs.Sysctl(sysctlDir+name), value); err != nil {
		return fmt.Errorf("cannot set net.ipv4.vs.%s to %q: %w", name, value, err)
	}
	return nil
}

func (r *Relay) applySettings(timeouts lvs.Timeouts) error {
	switch backupOnly, err := readSetting(r.opt.IPVS, "backup_only"); {
	case err != nil:
		return fmt.Errorf("cannot read the settings of IPVS: %w", err)
	case backupOnly != "0":
		return errors.New("net.ipv4.vs.backup_only is set, so IPVS would forward nothing while it accepts copies; set it to 0")
	}
	if err := markInUse(r.opt.RunDir); err != nil {
		return err
	}
	for _, s := range settings(timeouts) {
		current, err := readSetting(r.opt.IPVS, s.name)
		if err != nil {
			return err
		}
		if current == s.value {
			continue
		}
		if err := remember(r.opt.RunDir, s.name, current); err != nil {
			return err
		}
		if err := writeSetting(r.opt.IPVS, s.name, s.value); err != nil {
			return err
		}
		r.opt.Log.Info("kernel setting changed while it is needed", "setting", "net/ipv4/vs/"+s.name, "from", current, "to", s.value)
	}
	return nil
}

// IsInUse reports whether a Relay with this run directory has left anything in the kernel.
func IsInUse(runDir string) bool {
	_, err := os.Stat(filepath.Join(runDir, stateFile))
	return err == nil
}

func markInUse(runDir string) error {
	file, err := safepath.OpenFile(filepath.Join(runDir, stateFile), os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return err
	}
	return file.Close()
}

func readPrevious(runDir string) (map[string]string, error) {
	previous := map[string]string{}
	path := filepath.Join(runDir, stateFile)
	b, err := os.ReadFile(path)
	if err != nil || len(b) == 0 {
		return previous, err
	}
	if err := json.Unmarshal(b, &previous); err != nil {
		return nil, fmt.Errorf("%s is damaged (%w); remove it", path, err)
	}
	return previous, nil
}

func remember(runDir, name, value string) error {
	previous, err := readPrevious(runDir)
	if err != nil {
		return err
	}
	if _, isKnown := previous[name]; isKnown {
		return nil // value may be our own
	}
	previous[name] = value
	b, err := json.Marshal(previous)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(runDir, stateFile), b)
}

// Purge removes the rules and daemons that a Relay has left, and restores the kernel's settings.
func Purge(ctx context.Context, k ipvs.Kernel, runDir string) error {
	if !IsInUse(runDir) {
		return nil
	}
	previous, err := readPrevious(runDir)
	errs := []error{err, netif.RemoveTables(netif.HoldBackTable), stopDaemons(ctx, k)}
	for _, s := range settings(lvs.Timeouts{}) {
		if value, wasChanged := previous[s.name]; wasChanged {
			if err := writeSetting(k, s.name, value); !errors.Is(err, fs.ErrNotExist) { // unless the module is gone
				errs = append(errs, err)
			}
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return os.Remove(filepath.Join(runDir, stateFile))
}
