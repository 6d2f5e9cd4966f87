package settings

import (
	"os"
	"path/filepath"
	"testing"
)

func TestLargeKeyFileIsNotReadWhole(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	if text, err := readKeyFile(path); len(text) != maxKeyFile+1 {
		t.Errorf("read %d bytes, %v", len(text), err)
	}
}
