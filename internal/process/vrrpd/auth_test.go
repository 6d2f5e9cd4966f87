package vrrpd

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Only an unusable active key keeps the instance from running.
func TestUnusableKeys(t *testing.T) {
	good, bad := settings.HMACKey{ID: 1, Spec: strings.Repeat("k", 32)}, settings.HMACKey{ID: 2, Spec: "short"}
	var log bytes.Buffer
	p := &process{log: slog.New(slog.NewTextHandler(&log, nil))}
	for active, fault := range map[uint8]bool{1: false, 2: true} {
		s := settings.Instance{HMAC: &settings.HMAC{Keys: []settings.HMACKey{good, bad}, Active: active}}
		var out fencing.Settings
		got := p.authSettings("VI_1", &s, &out)
		if (got != "") != fault || (out.HMAC == nil) != fault {
			t.Errorf("active key %d: fault %q, config %+v", active, got, out.HMAC)
		}
		if !fault && len(out.HMAC.Keys) != 1 {
			t.Errorf("keys %+v", out.HMAC.Keys)
		}
	}
	if !strings.Contains(log.String(), "auth_hmac key ignored") {
		t.Errorf("the bad key is not named: %s", log.String())
	}
}

// Each reload reads the keys again, even if the configuration is unchanged. That is how a key is
// repaired or changed.
func TestReloadReadsKeysAgain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "key")
	inst := &settings.Instance{HMAC: &settings.HMAC{Keys: []settings.HMACKey{{ID: 1, Spec: "file:" + file}}, Active: 1}}
	cfg := settings.VRRP{Instances: []*settings.Instance{inst, {TTL: 1}}}
	cfg.Router.Instances = []vrrp.InstanceConfig{{Name: "A"}, {Name: "B"}}
	p := &process{log: slog.New(slog.DiscardHandler)}
	cfg.ReadKeys(nil)
	first := &preparedConfig{cfg: cfg}
	p.packetSettings(first)
	if first.keyErrors["A"] == "" || len(first.keyErrors) != 1 {
		t.Fatalf("a key that is missing: %v", first.keyErrors)
	}
	p.packets = first.packets
	if err := os.WriteFile(file, []byte(strings.Repeat("k", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg.ReadKeys(nil)
	cfg.Same = []int{1, 2}
	second := &preparedConfig{cfg: cfg}
	p.packetSettings(second)
	if len(second.keyErrors) != 0 || second.packets[0].HMAC == nil || second.packets[1] != first.packets[1] {
		t.Errorf("after the repair: %v, %+v", second.keyErrors, second.packets)
	}
}

func TestStartupDelayIsTheLongerOfBoth(t *testing.T) {
	cfg := &settings.VRRP{DelayAfterBoot: 40 * time.Second}
	cfg.Router.StartupDelay = 5 * time.Second
	for up, want := range map[time.Duration]time.Duration{
		10 * time.Second: 30 * time.Second, 38 * time.Second: 5 * time.Second, time.Hour: 5 * time.Second,
	} {
		if got := startupDelay(cfg, up); got != want {
			t.Errorf("%s after boot: %s, want %s", up, got, want)
		}
	}
	if sinceBoot() <= 0 {
		t.Error("the time since boot is not positive")
	}
}
