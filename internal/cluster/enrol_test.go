package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// A mesh.conf with such a name would be unusable, and would block the next attempt.
func TestInvalidNameIsRejectedFirst(t *testing.T) {
	const nowhere = "" // nothing is written or sent
	founding := Found(nowhere, nowhere, client.Invite{Cluster: "my cluster", For: MaxInviteLifetime, Uses: 1, Role: "voter"})
	invited := token{Addrs: []string{"nobody"}, Secret: []byte("x")}
	joining := Join(t.Context(), nowhere, nowhere, client.Join{Token: invited.String(), Name: "lb 1"})
	for _, err := range []error{founding, joining} {
		if err == nil || !strings.Contains(err.Error(), "is not a valid name") {
			t.Errorf("got %v", err)
		}
	}
}

// The daemon may write a mesh.conf that does not exist yet, but never overwrites one, even if it
// has errors.
func TestEnrolmentNeverOverwritesMeshConf(t *testing.T) {
	there := filepath.Join(t.TempDir(), "mesh.conf")
	if err := os.WriteFile(there, []byte("mesh {\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		path string
		cfg  *config.Mesh
		want string
	}{
		{there + ".new", nil, ""},
		{there + ".new", config.BrokenMesh("mesh.conf cannot be used"), ""},
		{there, config.BrokenMesh("mesh.conf cannot be used"), "mesh.conf cannot be used; fix the file or move it away"},
		{there, nil, "exists but is not loaded"},
		{there, &config.Mesh{ClusterName: "edge"}, "is already a member of the cluster edge"},
		{"", nil, "reads no mesh.conf"},
	} {
		x := NewManager(Options{Process: new(peer)})
		x.path, x.cfg = c.path, c.cfg
		if _, err := x.newEnrolment(); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A host that joins a cluster does not fall back to the configuration of its previous cluster.
func TestNewMemberBeginsWithItsOwnFile(t *testing.T) {
	dir := t.TempDir()
	disk := configstore.In(dir)
	if err := disk.Update(func(j *configstore.Journal) error { j.Version, j.Policy = 7, "quorum"; return nil }); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "raft"), 0o700); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := archiveState(dir); err != nil {
			t.Fatal(err)
		}
	}
	if j, err := disk.Journal(); err != nil || j.Version != 0 || j.Policy != "" {
		t.Errorf("the journal is %+v, %v", j, err)
	}
}
