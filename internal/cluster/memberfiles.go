package cluster

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// addressesFile has the last known addresses of the other members. They are tried in addition to
// the seeds of mesh.conf, whose machines may all have been replaced over time.
const addressesFile = "members"

func readAddresses(dir string) (out []netip.AddrPort) {
	text, err := os.ReadFile(filepath.Join(dir, addressesFile))
	if err != nil {
		return nil // the seeds remain
	}
	for line := range strings.FieldsSeq(string(text)) {
		if a, err := netip.ParseAddrPort(line); err == nil {
			out = append(out, a)
		}
	}
	return out
}

// whileRunning calls save unless the session has ended. stop waits for it, so that no file appears
// in a data_dir that a reset has emptied.
func (m *Member) whileRunning(save func()) {
	m.saving.Lock()
	defer m.saving.Unlock()
	if m.ctx.Err() == nil {
		save()
	}
}

// saveView saves the addresses and names of the members.
func (m *Member) saveView(view *mesh.View) {
	m.whileRunning(func() {
		m.saveAddresses(view)
		m.saveNames(view)
	})
}

// saveAddresses saves the addresses of the live members. While there are none, the file keeps the
// previous ones.
func (m *Member) saveAddresses(view *mesh.View) {
	var lines []string
	for n := range xslices.Refs(view.Nodes) {
		if n.UUID != view.Self && n.Status == mesh.Alive {
			lines = append(lines, n.Addr.String())
		}
	}
	slices.Sort(lines)
	text := strings.Join(lines, "\n") + "\n"
	if len(lines) == 0 || text == m.savedAddrs {
		return
	}
	m.savedAddrs = text
	if err := atomicfile.Write(filepath.Join(m.cfg.DataDir, addressesFile), []byte(text)); err != nil {
		m.log.Debug("cannot save the addresses of the members", "err", err)
	}
}

// namesFile has the members' names by UUID. After a restart without a quorum, Raft knows the voters
// by UUID only.
const namesFile = "member_names"

func readNames(dir string) map[string]string {
	names := map[string]string{}
	if text, err := os.ReadFile(filepath.Join(dir, namesFile)); err == nil && json.Unmarshal(text, &names) != nil {
		return map[string]string{}
	}
	return names
}

// saveNames adds the members in view to the file. Removed ones stay as long as the store bars them.
func (m *Member) saveNames(view *mesh.View) {
	names := maps.Clone(*m.names.Load())
	for n := range xslices.Refs(view.Nodes) {
		names[n.UUID] = n.Name
	}
	m.storeNames(names)
}

func (m *Member) storeNames(names map[string]string) {
	if old := m.names.Swap(&names); maps.Equal(*old, names) {
		return
	}
	text, _ := json.Marshal(names) // strings cannot fail
	if err := atomicfile.Write(filepath.Join(m.cfg.DataDir, namesFile), text); err != nil {
		m.log.Debug("cannot save the names of the members", "err", err)
	}
}

// wasMember reports whether all nodes that had a name have been removed, as by a recovery.
func (m *Member) wasMember(name string) (found bool) {
	for uuid, known := range *m.names.Load() {
		if known == name && !m.isRemoved(uuid) {
			return false
		}
		found = found || known == name
	}
	return found
}

// NameServers fills in the names of Raft servers that are only known by UUID, as after a restart
// without a quorum.
func (m *Member) NameServers(servers []consensus.Server) { nameServers(servers, *m.names.Load()) }

// nameServers replaces a server name that is just its UUID with the saved name, or else the
// address.
func nameServers(servers []consensus.Server, names map[string]string) {
	for s := range xslices.Refs(servers) {
		if s.Name == s.UUID {
			s.Name = cmp.Or(names[s.UUID], s.Addr)
		}
	}
}

// votersFile has the last known set of lease voters. The store is readable only once Raft's leader
// has been heard, which takes a second after a start, and several if the leader has just died. The
// node could not take over in that time.
const votersFile = "lease_voters"

// votersRecord is the content of votersFile.
type votersRecord struct {
	UUID    string    `json:"uuid"`    // of this node
	Cluster string    `json:"cluster"` // the ID of the cluster that agreed on Set
	Set     storedSet `json:"set"`
}

// readVoters returns the saved set, or nil if there is none for this identity and cluster.
func readVoters(dir, uuid, clusterID string) *lease.Set {
	var r votersRecord
	text, err := os.ReadFile(filepath.Join(dir, votersFile))
	if err != nil || json.Unmarshal(text, &r) != nil || r.UUID != uuid || r.Cluster != clusterID {
		return nil // the store has it too
	}
	return new(r.Set.leaseSet())
}

// saveVoters saves a set that the cluster has agreed on.
func (m *Member) saveVoters(set *lease.Set) {
	r := votersRecord{UUID: m.id.UUID(), Cluster: m.raft.State().Cluster.ID, Set: newStoredSet(set)}
	text, _ := json.Marshal(&r) // strings and numbers cannot fail
	if err := atomicfile.Write(filepath.Join(m.cfg.DataDir, votersFile), text); err != nil {
		m.log.Debug("cannot save the set of lease voters", "err", err)
	}
}
