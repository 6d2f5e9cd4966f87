package main

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSecretsMakeAnEmptyOutputFilePrivate(t *testing.T) {
	dir := t.TempDir()
	conf := filepath.Join(dir, "keepalived.conf")
	if err := os.WriteFile(conf, []byte("global_defs {\n}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	show := "config show CONF"
	for _, c := range []struct {
		command, content string
		want             fs.FileMode
	}{
		{"cluster keys generate", "", 0o600},
		{"cluster keys generate", "a log\n", 0o644},
		{show, "", 0o644},
		{show + " --secrets", "", 0o600},
		{"config diff CONF CONF --secrets", "", 0o600},
		{"config plan CONF --secrets --run-dir DIR", "", 0o600},
		{"config push CONF --secrets --run-dir DIR", "", 0o600},
	} {
		out, err := os.CreateTemp(dir, "out")
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		_, err = out.WriteString(c.content)
		if err := errors.Join(err, out.Chmod(0o644)); err != nil {
			t.Fatal(err)
		}
		args := strings.Fields(c.command)
		for n := range args {
			args[n] = strings.NewReplacer("CONF", conf, "DIR", dir).Replace(args[n])
		}
		root := rootCommand()
		root.SetOut(out)
		root.SetErr(io.Discard)
		root.SetArgs(args)
		commandErr := root.Execute() // some need a daemon
		info, err := out.Stat()
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode() != c.want {
			t.Errorf("%s after %q: the mode is %s, want %s (%v)", c.command, c.content, info.Mode(), c.want, commandErr)
		}
	}
}
