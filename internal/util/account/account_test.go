package account

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
)

// The virtual clock does not advance while getent runs, so a slow start is no timeout.
func TestLookupFindsDirectoryAccountsByNameOnly(t *testing.T) {
	synctest.Test(t, testLookupFindsDirectoryAccountsByNameOnly)
}

func testLookupFindsDirectoryAccountsByNameOnly(t *testing.T) {
	const program = `#!/bin/sh
case "$*" in
"passwd ldap-user" | "passwd 7001") echo ldap-user:x:7001:7002::/home/ldap-user:/bin/sh ;;
"passwd minus-one") echo minus-one:x:4294967295:1:::/bin/sh ;;
"group ldap-group") echo ldap-group:x:7003: ;;
"initgroups ldap-user") echo "ldap-user   7003 7002" ;;
*) exit 2 ;;
esac
`
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte(program), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	want := Account{Name: "ldap-user", UID: 7001, GID: 7003, Home: "/home/ldap-user"}
	if got, err := Lookup("ldap-user", "ldap-group"); got != want || err != nil {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	if got, err := Groups("ldap-user"); !slices.Equal(got, []uint32{7002, 7003}) {
		t.Errorf("got the groups %v, %v; want 7002 and 7003", got, err)
	}
	for _, names := range [][2]string{{"7001"}, {"0"}, {"--help"}, {"absent"}, {"root", "absent"}} {
		if got, err := Lookup(names[0], names[1]); !errors.Is(err, ErrNotFound) {
			t.Errorf("%q: got %+v, %v; want ErrNotFound", names, got, err)
		}
	}
	if got, err := Lookup("minus-one", ""); err == nil {
		t.Errorf("got %+v, want an error about the ID", got)
	}
}

func TestSlowDirectoryDelaysCallersOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 10 * time.Second
		lines := make(chan string, 2)
		lines <- "first"
		lines <- "second"
		d := &directory{replies: map[query]reply{}, lookup: func(query) (string, error) {
			time.Sleep(delay)
			return <-lines, nil
		}}
		expect := func(wantLine string, wantErr error, wantWait time.Duration) {
			t.Helper()
			began := time.Now()
			line, err := d.query(query{"passwd", "x"})
			if waited := time.Since(began); line != wantLine || !errors.Is(err, wantErr) || waited != wantWait {
				t.Errorf("got %q, %v after %v; want %q, %v after %v", line, err, waited, wantLine, wantErr, wantWait)
			}
		}
		expect("", ErrUnavailable, firstWait)
		expect("", fsguard.ErrHung, 0)
		time.Sleep(2 * delay)
		expect("first", nil, 0)
		time.Sleep(delay + time.Millisecond)
		expect("second", nil, 0)
	})
}
