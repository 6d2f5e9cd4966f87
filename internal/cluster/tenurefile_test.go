package cluster

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
)

// An attestation that could not be saved is never given, however often it is requested.
func TestAttestationIsSavedBeforeItIsGiven(t *testing.T) {
	dir := t.TempDir()
	s := openTenureFile(dir, "a")
	inTheWay := filepath.Join(dir, tenureFileName, "x")
	if err := os.MkdirAll(inTheWay, 0o700); err != nil {
		t.Fatal(err)
	}
	claim, silent := clonecheck.Claim{Start: 5, Term: 1, Next: 2}, clonecheck.Life{Ago: clonecheck.Silence, Answered: -1}
	for range 2 {
		if w, err := s.attest("b", claim, silent); err == nil {
			t.Errorf("with an unwritable disk, attest returned %+v", w)
		}
		if s.superseded("b", 1) {
			t.Error("an attestation that was not saved is in effect")
		}
	}
	if err := os.RemoveAll(filepath.Dir(inTheWay)); err != nil {
		t.Fatal(err)
	}
	if w, err := s.attest("b", claim, silent); err != nil || !w.Bound || !openTenureFile(dir, "a").superseded("b", 1) {
		t.Errorf("with a writable disk, attest returned %+v, %v", w, err)
	}
}
