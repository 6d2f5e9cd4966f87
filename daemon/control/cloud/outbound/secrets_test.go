package outbound

import (
	"strings"
	"testing"
)

func TestErrorsOfOptionsRevealNoCredential(t *testing.T) {
	for _, text := range []string{"https://user:hunter2@api.test", "https://api.test/?key=hunter2"} {
		if _, err := Endpoint(text, "", false); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", text, err)
		}
	}
	if _, err := Secret("hunter2"); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("a token in place of its file: %v", err)
	}
}
