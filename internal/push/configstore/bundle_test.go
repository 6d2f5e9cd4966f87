package configstore

import (
	"reflect"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestStoredVersionKeepsEveryByte(t *testing.T) {
	want := &config.Bundle{Name: "k.conf", Dir: "/m\xfcnchen", Files: []config.BundleFile{
		{Path: "k.conf", Text: "# \xd6\xf7\ninclude \xbd\xda.conf\n"},
		{Path: "\xbd\xda.conf", Text: "# \ufffd\n"},
	}}
	d := In(t.TempDir())
	if err := d.Save(1, want); err != nil {
		t.Fatal(err)
	}
	for name, read := range map[string]func(uint64) (*config.Bundle, error){"the files": d.plain, "the copy": d.readCopy} {
		if got, err := read(1); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %q, with the error %v", name, got, err)
		}
	}
}
