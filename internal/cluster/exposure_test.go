package cluster

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
)

func TestExposuresAreWarningsInCheckAndStatus(t *testing.T) {
	const none, token = "-", "operate 0123456789abcdef wall\n"
	mgr := NewManager(Options{Log: slog.New(slog.DiscardHandler), Alarms: alarms.NewSet()})
	for _, c := range []struct {
		listen, tokens  string
		keyMode, tlsKey os.FileMode // tlsKey is 0 without http_tls
		clientCA        bool
		want            string
	}{
		{"127.0.0.1:7980", none, 0o600, 0, false, ""},
		{"127.0.0.1:7980", token, 0o400, 0, false, ""},
		{"127.0.0.1:7980", none, 0o644, 0, false, "key has mode 0644"},
		{"127.0.0.1:7980", none, 0o640, 0, false, "key has mode 0640"},
		{"127.0.0.1:7980", none, 0o600, 0o644, false, "page.key has mode 0644"},
		{"127.0.0.1:7980", "read short wall\n", 0o600, 0, false, "api_tokens:1: expected"},
		{"0.0.0.0:7980", none, 0o600, 0, false, "without TLS or tokens"},
		{"[fd00::1]:7980", token, 0o600, 0, false, "accepts tokens without TLS"},
		{"0.0.0.0:7980", none, 0o600, 0o600, false, "without tokens"},
		{"0.0.0.0:7980", "", 0o600, 0, false, ""},
		{"0.0.0.0:7980", token, 0o600, 0o640, false, ""},
		{"0.0.0.0:7980", none, 0o600, 0o600, true, ""},
	} {
		dir := t.TempDir()
		put := func(name, text string, mode os.FileMode) string {
			path := filepath.Join(dir, name)
			if os.WriteFile(path, []byte(text), mode) != nil || os.Chmod(path, mode) != nil {
				t.Fatal("cannot write", path)
			}
			return path
		}
		cfg := &config.Mesh{DataDir: dir, HTTPListen: netip.MustParseAddrPort(c.listen), EncryptKeyFile: put("key", "", c.keyMode)}
		if c.tokens != none {
			put("api_tokens", c.tokens, 0o600)
		}
		if c.tlsKey != 0 {
			cfg.HTTPTLS = config.HTTPTLSFiles{Cert: "page.pem", Key: put("page.key", "", c.tlsKey)}
		}
		if c.clientCA {
			cfg.HTTPTLS.ClientCA = "ca.pem"
		}
		warnings := slices.DeleteFunc(CheckHere(cfg), func(p config.Problem) bool { return p.Severity != config.Warning })
		mgr.reportExposures(cfg)
		s := status.Status{Alarms: mgr.alarms.List(time.Now())}
		switch {
		case c.want == "" && len(warnings)+len(s.Alarms) == 0:
		case c.want == "" || len(warnings) != 1 || len(s.Alarms) != 1 || !strings.Contains(warnings[0].Message, c.want) || !strings.Contains(s.Alarms[0].Text, c.want):
			t.Errorf("%+v: check has %v, and status has %v", c, warnings, s.Alarms)
		case s.Code() != 1 || len(s.Pending()) > 0:
			t.Errorf("%+v: --check exits with %d, and --wait waits for %q", c, s.Code(), s.Pending())
		}
	}
}
