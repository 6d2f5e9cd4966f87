package cluster

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
)

// tenureFile is the file in which a node records its own tenure and that of the others. Package
// clonecheck uses it to decide which start of a node is legitimate. It is safe for concurrent use.
type tenureFile struct {
	path string
	// terms is a copy of the other members' terms that can be read without blocking.
	terms atomic.Pointer[map[string]uint64]

	mu     sync.Mutex
	record tenureRecord
}

const tenureFileName = "seat"

// tenureRecord is the content of the file.
type tenureRecord struct {
	UUID    string              `json:"uuid"`
	Term    uint64              `json:"term"`
	Machine *clonecheck.Machine `json:"machine,omitempty"` // that this identity last ran on
	Voters  []savedVoter        `json:"voters,omitempty"`
	Commit  clonecheck.Entry    `json:"commit,omitzero"` // the log position at which Voters was read
	// MaxCommit is the highest log index that this node has known to be committed. Raft forgets it at a restart.
	MaxCommit uint64              `json:"max_commit,omitempty"`
	Others    clonecheck.Register `json:"others,omitzero"`
	// Known and Copy are those of clonecheck.Application.
	Known uint64 `json:"known,omitempty"`
	Copy  bool   `json:"copy,omitempty"`
}

type savedVoter struct {
	UUID string `json:"uuid"`
	Addr string `json:"addr"`
}

func (v savedVoter) id() string { return v.UUID }

// openTenureFile reads the file for an identity. If it is missing, damaged or of another identity,
// the record is empty, and the other nodes decide whether this one may start.
func openTenureFile(dir, uuid string) *tenureFile {
	f := &tenureFile{path: filepath.Join(dir, tenureFileName)}
	text, err := os.ReadFile(f.path)
	if err != nil || json.Unmarshal(text, &f.record) != nil || f.record.UUID != uuid {
		f.record = tenureRecord{UUID: uuid}
	}
	f.record.Term = max(f.record.Term, 1) // 0 stands for a release before capability 3
	f.publishTerms()
	return f
}

// publishTerms updates f.terms. The caller holds f.mu, or has the only reference.
func (f *tenureFile) publishTerms() {
	terms := f.record.Others.Terms
	f.terms.Store(&terms)
}

func (f *tenureFile) read() tenureRecord {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.record
}

// update edits the record and writes it if it has changed. If the write fails, the edit is undone.
func (f *tenureFile) update(edit func(*tenureRecord)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	was := f.record
	edit(&f.record)
	defer f.publishTerms()
	if sameRecord(&was, &f.record) {
		return nil
	}
	text, err := json.Marshal(&f.record)
	if err == nil {
		err = atomicfile.WriteEvenIfFull(f.path, text)
	}
	if err != nil {
		f.record = was
		return fmt.Errorf("cannot record which machine runs this node (%w); make data_dir writable", err)
	}
	return nil
}

func sameRecord(a, b *tenureRecord) bool {
	sameClaim := a.Term == b.Term && a.Known == b.Known && a.Copy == b.Copy && a.Machine == b.Machine
	sameOthers := reflect.DeepEqual(a.Others.Terms, b.Others.Terms) && slices.Equal(a.Others.Met, b.Others.Met)
	return sameClaim && sameOthers && a.MaxCommit == b.MaxCommit && slices.Equal(a.Voters, b.Voters)
}

// superseded reports whether a later start has replaced a member's start with the given term. It
// never blocks.
func (f *tenureFile) superseded(uuid string, term uint64) bool {
	return (&clonecheck.Register{Terms: *f.terms.Load()}).Superseded(uuid, term)
}

// attest returns this node's attestation for another node's claim. It may only be sent if the error
// is nil, which means that it is on disk.
func (f *tenureFile) attest(uuid string, c clonecheck.Claim, life clonecheck.Life) (w clonecheck.Word, err error) {
	err = f.update(func(r *tenureRecord) { w = r.Others.Answer(clock.Now().Since, uuid, c, life) })
	return w, err
}

func (m *Member) raftVoters() (out []savedVoter) {
	for _, s := range m.raft.Status().Servers {
		if s.Voter {
			out = append(out, savedVoter{s.UUID, s.Addr})
		}
	}
	return out
}

// saveTenure saves the voters and the other members' terms and names for this node's next start.
func (m *Member) saveTenure(view *mesh.View) {
	voters, f := m.raftVoters(), m.raft.Committed()
	err := m.tenure.update(func(r *tenureRecord) {
		r.MaxCommit = max(r.MaxCommit, f.Commit.Index)
		if len(voters) > 0 {
			r.Voters, r.Commit = voters, clonecheck.Entry(f.Commit)
		}
		for _, n := range view.Nodes {
			if n.UUID != view.Self && n.Status == mesh.Alive {
				r.Others.Note(n.UUID, n.Term)
			}
		}
	})
	if err != nil {
		m.log.Debug("cannot save the list of voters", "err", err)
	}
	var names []string
	for uuid, n := range m.raft.State().Nodes {
		if uuid != view.Self {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	if len(names) > 0 {
		if err := configstore.In(m.cfg.DataDir).SetOthers(slices.Compact(names)); err != nil {
			m.log.Debug("cannot save the names of the other members", "err", err)
		}
	}
}
