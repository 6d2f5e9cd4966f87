package mesh

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/throttle"
)

// logWriter passes memberlist's log lines to slog, and counts repeats. Unexpected errors are
// warnings, and the rest is for debugging.
type logWriter struct {
	log   *slog.Logger
	quiet *throttle.Throttle
}

// Write logs one line of memberlist, such as "[ERR] memberlist: Decrypt packet failed".
func (w *logWriter) Write(line []byte) (int, error) {
	text := string(bytes.TrimSpace(line))
	isError := strings.Contains(text, "[ERR")
	if _, rest, ok := strings.Cut(text, "memberlist: "); ok {
		text = rest
	}
	switch {
	case strings.HasPrefix(text, "Decrypt packet failed"):
		_, sender, _ := strings.Cut(text, "from=")
		w.quiet.Log(w.log, slog.LevelWarn, "decrypt", "gossip packet cannot be decrypted; its sender has another encrypt_key_file", "peer", sender)
	case isError && !isRoutine(text):
		kind, _, _ := strings.Cut(text, ":") // a sender can vary the rest
		w.quiet.Log(w.log, slog.LevelWarn, withoutDigits(kind), "gossip error", "err", text)
	case w.log.Enabled(context.Background(), logalarm.LevelLibrary):
		w.quiet.Log(w.log, logalarm.LevelLibrary, withoutDigits(text), "gossip: "+text)
	}
	return len(line), nil
}

// routineErrors begin the lines about a peer that is down or not admitted, which this package reports
// itself, and about stray packets.
var routineErrors = []string{
	"Failed to send", "Failed to forward", "Failed fallback", "Push/Pull with", "Failed push/pull merge",
	"Failed to push local state", "Failed to read remote state", "Failed to receive", "failed to receive", "Conflicting address",
	"discarding", "unexpected double", "cannot decode label", "label header", "UDP packet too short",
}

func isRoutine(text string) bool {
	return slices.ContainsFunc(routineErrors, func(start string) bool { return strings.HasPrefix(text, start) })
}

// withoutDigits makes lines equal that differ only in a time or a size.
func withoutDigits(text string) string {
	return strings.Map(func(r rune) rune {
		if '0' <= r && r <= '9' {
			return -1
		}
		return r
	}, text)
}
