package outbound

import (
	"strings"
	"testing"
)

func TestErrorsOfOptionsRevealNoCredential(t *testing.T) {
	if _, err := Secret("hunter2"); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("a token in place of its file: %v", err)
	}
}
