package guest

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// record is the tape of keepalived 2.2.7 in a scenario, as stored in testdata/keepalived.
// KEEPMESH_RECORD=1 records them again.
type record struct {
	given string // fingerprint of the configurations
	tape  tape
}

// step precedes each step of a tape in a file.
const step = "==== step\n"

var recording = os.Getenv("KEEPMESH_RECORD") == "1"

func recordFile(t *testing.T) string {
	return filepath.Join("testdata", "keepalived", strings.ReplaceAll(t.Name(), "/", ".")+".txt")
}

// readRecord returns an empty record if there is none, or while recording.
func readRecord(t *testing.T) (r record) {
	t.Helper()
	if recording {
		return r
	}
	text, err := os.ReadFile(recordFile(t))
	if errors.Is(err, fs.ErrNotExist) {
		return r
	}
	if err != nil {
		t.Fatal(err)
	}
	parts := strings.Split(string(text), step)
	return record{strings.TrimSpace(parts[0]), parts[1:]}
}

func writeRecord(t *testing.T, r record) {
	t.Helper()
	if !recording {
		return
	}
	file, text := recordFile(t), r.given+"\n"
	for _, s := range r.tape {
		text += step + s
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func fingerprint(texts []string) string {
	h := sha256.New()
	for _, text := range texts {
		fmt.Fprintf(h, "%d %s", len(text), text)
	}
	return hex.EncodeToString(h.Sum(nil)[:12])
}
