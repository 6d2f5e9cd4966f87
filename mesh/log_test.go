package mesh

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/throttle"
)

func TestMemberlistIsLoggedOnlyAtDebugLevel(t *testing.T) {
	for level, want := range map[slog.Level]int{slog.LevelInfo: 1, slog.LevelDebug: 1, logalarm.LevelLibrary: 2} {
		var out strings.Builder
		w := &logWriter{slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: level})), throttle.New(time.Minute)}
		fmt.Fprintln(w, "[WARN] memberlist: Refuting an alive message for '5b043ffdde87'")
		fmt.Fprintln(w, "[ERR] memberlist: Decrypt packet failed: no installed keys from=10.0.0.2:7946")
		if strings.Count(out.String(), "\n") != want || !strings.Contains(out.String(), `encrypt_key_file" peer=10.0.0.2:7946`) {
			t.Errorf("at level %v, want %d lines and the sender of the bad packet:\n%s", level, want, &out)
		}
	}
}

func TestUnexpectedGossipErrorIsOneWarning(t *testing.T) {
	var out strings.Builder
	w := &logWriter{slog.New(slog.NewTextHandler(&out, nil)), throttle.New(time.Minute)}
	for _, line := range []string{"Failed to send UDP ping: unreachable", "Failed to encode ack: one", "Failed to encode ack: another"} {
		fmt.Fprintln(w, "[ERR] memberlist: "+line)
	}
	if got := out.String(); strings.Count(got, "level=WARN") != 1 || !strings.Contains(got, "encode ack") {
		t.Errorf("got %q, want one warning about the ack", got)
	}
}
