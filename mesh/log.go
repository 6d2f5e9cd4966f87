package mesh

import (
	"bytes"
	"context"
	"log/slog"
	"strings"

	"github.com/keepmesh/keepmesh/internal/throttle"
)

// logWriter passes memberlist's log lines to slog at debug level, and counts repeats. They name
// nodes by UUID and describe routine events; this package logs what an operator needs itself.
type logWriter struct {
	log   *slog.Logger
	quiet *throttle.Throttle
}

// Write logs one line of memberlist, such as "[ERR] memberlist: Decrypt packet failed".
func (w *logWriter) Write(line []byte) (int, error) {
	text := string(bytes.TrimSpace(line))
	if _, rest, ok := strings.Cut(text, "memberlist: "); ok {
		text = rest
	}
	switch {
	case strings.HasPrefix(text, "Decrypt packet failed"):
		_, sender, _ := strings.Cut(text, "from=")
		w.quiet.Log(w.log, slog.LevelWarn, withoutDigits(text), "gossip packet cannot be decrypted; its sender has another encrypt_key_file", "peer", sender)
	case w.log.Enabled(context.Background(), slog.LevelDebug):
		w.quiet.Log(w.log, slog.LevelDebug, withoutDigits(text), "gossip: "+text)
	}
	return len(line), nil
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
