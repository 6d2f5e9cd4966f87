package expiry

import (
	"os"
	"path/filepath"
	"testing"
)

func TestRenewalIsReportedOnceItHasSettled(t *testing.T) {
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	var r Renewal
	for n, step := range []struct {
		path, text string
		isDue      bool
	}{
		{cert, "old", false},
		{cert, "old", true},
		{cert, "old", false},
		{cert, "new", false},
		{key, "new", false},
		{key, "new", true},
		{key, "new", false},
	} {
		if err := os.WriteFile(step.path, []byte(step.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := r.Poll(cert, key); got != step.isDue {
			t.Errorf("poll %d returns %t", n+1, got)
		}
	}
}
