package vrrpd

import (
	"bytes"
	"log/slog"
	"testing"
)

// Lines that are logged while timers are served are written afterwards, in order.
func TestLinesWaitWhileTimersAreServed(t *testing.T) {
	var out bytes.Buffer
	p := &process{}
	h := slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
			return slog.Attr{}
		}
		return a
	}})
	log := slog.New(bufferedHandler{h, &p.logBuffer})
	written := func(want string) {
		t.Helper()
		if out.String() != want {
			t.Errorf("written: %q, want %q", &out, want)
		}
	}
	log.Info("one")
	p.logBuffer.setBuffering(true)
	log.With("of", "VI_1").Info("two")
	log.Info("three")
	written("msg=one\n")
	if !p.logBuffer.setBuffering(false) {
		t.Error("no line is buffered")
	}
	log.Info("four") // not before the others
	p.logBuffer.write(2)
	written("msg=one\nmsg=two of=VI_1\nmsg=three\n")
	p.logBuffer.write(2)
	if p.logBuffer.setBuffering(false) {
		t.Error("a line is still buffered")
	}
	log.Info("five")
	written("msg=one\nmsg=two of=VI_1\nmsg=three\nmsg=four\nmsg=five\n")
}
