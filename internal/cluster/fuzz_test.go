package cluster

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

// A token that is accepted can be used, and survives being printed.
func FuzzInvitationToken(f *testing.F) {
	f.Add((&token{Addrs: []string{"10.0.0.1:7946"}, Pin: []byte("pin"), ID: "0123456789ab", Secret: []byte("secret")}).String())
	f.Add(" km1.e30\n")
	f.Add("km1.")
	f.Fuzz(func(t *testing.T, text string) {
		k, err := parseToken(text)
		if err != nil {
			return
		}
		again, err := parseToken(k.String())
		if err != nil || !reflect.DeepEqual(k, again) || len(k.Addrs) == 0 || len(k.Secret) == 0 {
			t.Errorf("%+v is read back as %+v, %v", k, again, err)
		}
	})
}

// Anybody can send a join request. Its name and ID end up in the log, in events and in a key of the
// store.
func FuzzJoinRequest(f *testing.F) {
	f.Add([]byte(`{"id":"0123456789ab","secret":"c2VjcmV0","name":"lb2","replaces":"lb1","try":"YQ=="}`))
	f.Add([]byte(`{"id":"../x","name":"a\nb"}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		n, err := parseJoinRequest(text)
		if err != nil {
			return
		}
		if !config.IsMeshName(n.Name) || !config.IsMeshName(n.ID) {
			t.Errorf("accepted %+v", n)
		}
		// One use admits the host, and it may retry only if it can be recognized.
		x := invitation{Uses: 1}
		if !x.use(n) || x.Uses != 0 || x.use(n) != (len(n.HostProof) > 0) {
			t.Errorf("%+v leaves %+v", n, x)
		}
	})
}

// A response that is accepted gives a mesh.conf with exactly its settings.
func FuzzJoinResponse(f *testing.F) {
	f.Add([]byte(`{"cluster":"edge","keys":["q83vASNFZ4mrze8BI0Vnig=="],"port":7946,"seeds":["10.0.0.1:7946","[fd00::1]:7946"],"role":"voter","policy":"quorum","on_loss":"release"}`))
	f.Add([]byte(`{"cluster":"edge","keys":[],"port":7946,"seeds":["10.0.0.1:7946 }\ndata_dir /x"],"role":"voter"}`))
	path := filepath.Join(f.TempDir(), "mesh.conf")
	f.Fuzz(func(t *testing.T, text []byte) {
		file := meshFile{Node: "lb2", Bind: netip.MustParseAddr("10.0.0.2")}
		if json.Unmarshal(text, &file.joinResponse) != nil || file.check() != nil {
			return
		}
		if err := os.WriteFile(path, []byte(file.text("/key")), 0o600); err != nil {
			t.Fatal(err)
		}
		m, problems := config.LoadMesh(path)
		if m == nil || config.Worst(problems) == config.Error || len(file.Keys) == 0 ||
			m.ClusterName != file.Cluster || string(m.Role) != file.Role || m.Port != file.Port || m.DataDir != config.DefaultDataDir {
			t.Errorf("%v in\n%s", problems, file.text("/key"))
		}
	})
}
