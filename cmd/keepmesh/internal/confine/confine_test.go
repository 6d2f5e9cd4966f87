package confine

import (
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestEachWitnessHasItsOwnValidUser(t *testing.T) {
	valid := regexp.MustCompile(`^keepmesh-w-[\w-]{1,20}$`)
	long := strings.Repeat("a", 20)
	seen := map[string]bool{}
	for _, name := range []string{"web", "web.eu", "web_eu", long, long + "1", long + "2"} {
		user := userName(name)
		if !valid.MatchString(user) || seen[user] {
			t.Errorf("the user %q of %q is invalid or shared", user, name)
		}
		seen[user] = true
	}
}

func TestOnlyRootChoosesTheKeysThatAreCopied(t *testing.T) {
	t.Cleanup(func() { rootUID = 0 })
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	dirs := []string{dir}
	path := dir + "/mesh.conf"
	outside := t.TempDir() + "/key"
	must(os.WriteFile(outside, []byte("secret"), 0o600))
	must(os.Symlink(outside, dir+"/link"))
	must(os.WriteFile(path, []byte("mesh {\n cluster_name web\n node_name w1\n bind 192.0.2.1\n encrypt_key_file "+outside+"\n}\n"), 0o644))

	rootUID = uint32(os.Geteuid()) + 1
	if readTrusted(path) != nil || isExternal(dir+"/link", dirs) {
		t.Error("a mesh.conf or a link of the witness is trusted")
	}

	rootUID = uint32(os.Geteuid())
	if !isExternal(dir+"/link", dirs) {
		t.Error("root's link is not followed")
	}
	must(readTrusted(path).importKeys(dirs, io.Discard))
	copied := readTrusted(path).mesh.EncryptKeyFile
	if content, err := os.ReadFile(copied); copied != dir+"/gossip.key" || string(content) != "secret" {
		t.Errorf("mesh.conf names %s with %q (%v), want a copy beside it", copied, content, err)
	}
}
