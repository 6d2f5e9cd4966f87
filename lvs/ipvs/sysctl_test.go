package ipvs

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSetSysctlWritesNoOtherFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	err := new(Conn).SetSysctl(Sysctl("../../.."+file), "1")
	if text, _ := os.ReadFile(file); err == nil || len(text) > 0 {
		t.Errorf("got %v, and the file has %q", err, text)
	}
}
