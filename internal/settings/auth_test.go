package settings

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSecrets(t *testing.T) {
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return "file:" + path
	}
	thirty2 := strings.Repeat("k", 32)
	for spec, want := range map[string]int{
		thirty2: 32, strings.Repeat("k", 64): 64, "hex:" + strings.Repeat("0a", 32): 32,
		file("text", thirty2+"\r\n"): 32, file("hex", "hex:"+strings.Repeat("0a", 64)+"\n"): 64,
		thirty2[1:]: 0, strings.Repeat("k", 65): 0, "hex:" + strings.Repeat("0", 65): 0, "hex:" + strings.Repeat("0a", 31): 0,
		"hex:" + strings.Repeat("0g", 32): 0, file("large", strings.Repeat("k", 300)): 0, "file:" + dir + "/none": 0,
	} {
		k := HMACKey{Spec: spec}
		k.read(nil)
		got, err := k.Secret()
		if len(got) != want || (err == nil) != (want > 0) {
			t.Errorf("%.20s...: %d bytes, %v; want %d", spec, len(got), err, want)
		}
	}
}

func TestKeyFilesOpenToOthersAreNamed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	for mode, want := range map[os.FileMode]string{
		0o600: "", 0o400: "", 0o640: "can be read by others", 0o604: "can be read by others", 0o620: "can be changed by others", 0o602: "can be changed by others",
	} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if got := openTo(path); (got == "") != (want == "") || !strings.HasPrefix(got, want) {
			t.Errorf("mode %#o: %q, want %q", mode, got, want)
		}
	}
	if got := openTo(path+".none") + openTo("/dev/null"); got != "" {
		t.Errorf("for a missing or special file: %q", got)
	}
}
