package launch

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// A host has one default mesh.conf, and may have several daemons that name none. Only one of them is the
// cluster's member, whichever starts first. Its data_dir records which.

// Role is what the default mesh.conf means for a daemon.
type Role int

// The roles.
const (
	// Member is the daemon that uses mesh.conf, or would use it if there were one.
	Member Role = iota
	// Standalone is a second daemon, which runs without the cluster.
	Standalone
	// Conflicting is a second daemon that has an address of the cluster. It must not run.
	Conflicting
)

// Membership is a daemon's role, with the facts for a message.
type Membership struct {
	Role       Role
	MemberFile string // the configuration file of the member
	shared     netip.Addr
	file, mesh string
}

// Err returns why a Conflicting daemon must not run, and nil for any other.
func (m Membership) Err() error {
	if m.Role != Conflicting {
		return nil
	}
	return fmt.Errorf("%s has the address %s, which belongs to this host's cluster and its daemon for %s; "+
		"remove the address, or add `--mesh %s` if this daemon replaces that one", m.file, m.shared, m.MemberFile, m.mesh)
}

// Given is what a command line says to set a daemon apart from others. Defaults are left empty.
type Given struct{ PIDFile, RunDir, Namespace string }

// isApartFrom reports whether the daemon was given a pid file, run directory or instance name that is not
// that of the first daemon. ours and theirs describe their files.
func (g Given) isApartFrom(first identity, ours, theirs served) bool {
	switch {
	case g.PIDFile != "":
		return absolute(g.PIDFile) != first.PIDFile
	case g.RunDir != "":
		return absolute(g.RunDir) != filepath.Dir(first.PIDFile)
	}
	return ours.instance != "" && ours.instance != theirs.instance
}

// Membership returns the role of a daemon with these options.
func (opt *Options) Membership() Membership {
	dataDir := opt.defaultDataDir()
	if dataDir == "" {
		return Membership{}
	}
	own := opt.identity()
	member, isRecorded := readIdentity(dataDir)
	if !isRecorded {
		member = identity{ConfigFile: config.DefaultFile, Network: hostRunDir}
	}
	m := Membership{MemberFile: member.ConfigFile, file: own.ConfigFile, mesh: opt.MeshFile}
	if isSameFile(own.ConfigFile, member.ConfigFile) {
		return m
	}
	active := config.File(member.ConfigFile)
	isPushed := false
	if text, err := configstore.In(dataDir).Choose(member.ConfigFile); err == nil {
		active, isPushed = text.Source, text.Mark.Version != 0
	}
	ours, theirs := servedBy(config.File(own.ConfigFile), opt.NodeID), servedBy(active, member.NodeID)
	m.shared = ours.sharedWith(theirs)
	inFile := servedBy(config.File(member.ConfigFile), member.NodeID)
	isElsewhere := own.Network != member.Network
	if namespace := cmp.Or(opt.Given.Namespace, ours.namespace); namespace != "" {
		isElsewhere = namespace != inFile.namespace
	}
	stored, _ := os.ReadDir(dataDir) // it may not exist
	m.Role = roleFinding{
		isRecorded: isRecorded, isApart: isElsewhere || opt.Given.isApartFrom(member, ours, inFile), isElsewhere: isElsewhere,
		bothServe: !ours.isEmpty && !theirs.isEmpty, sharesAddress: m.shared.IsValid(),
		hadMember: len(stored) > 0, matchesPush: isPushed && inFile.sharedWith(theirs).IsValid(),
	}.role()
	return m
}

// standsInFor reports whether the daemon runs another file in place of the recorded member, which would
// count as a second daemon at its next start if the record were replaced.
func (opt *Options) standsInFor(member identity) bool {
	hasMoved := member.HasFile && !exists(member.ConfigFile)
	if !opt.MeshLater || hasMoved || isSameFile(absolute(opt.ConfigFile), member.ConfigFile) {
		return false
	}
	theirs := servedBy(config.File(member.ConfigFile), member.NodeID)
	return absolute(opt.PIDFile) != member.PIDFile || theirs.instance != "" || theirs.namespace != ""
}

// MemberFile returns the configuration file of the daemon that uses a data_dir, or else the default one.
func MemberFile(dataDir string) string {
	member, _ := readIdentity(dataDir)
	return cmp.Or(member.ConfigFile, config.DefaultFile)
}

// defaultDataDir returns the data_dir of the default mesh.conf. It returns "" if the daemon does not use that
// file, or the host is in no cluster.
func (opt *Options) defaultDataDir() string {
	if !opt.MeshLater {
		return ""
	}
	return dataDirOf(opt.MeshFile)
}

// dataDirOf returns the data_dir of a mesh.conf that may be damaged or lost, or "".
func dataDirOf(meshFile string) string {
	m, problems := config.LoadMesh(meshFile)
	if m != nil && config.Worst(problems) != config.Error {
		return m.DataDir
	}
	if fence := (configstore.FenceStore{MeshFile: meshFile, RunDir: DefaultRunDir()}).Read(); fence != nil {
		return fence.DataDir
	}
	if m != nil {
		return m.DataDir
	}
	return ""
}

// roleFinding compares a daemon with the member, which has another file.
type roleFinding struct {
	isRecorded    bool // the member is known, and not assumed to run the default file
	isApart       bool // the daemon has its own pid file, run directory, instance name or network namespace
	isElsewhere   bool // it is in another network namespace
	hadMember     bool // data_dir is not empty
	matchesPush   bool // a pushed version is active, and the member's file has one of its addresses
	bothServe     bool // both have an instance or a virtual server
	sharesAddress bool // both have the same virtual address
}

// role errs towards Member, because a member that ran without its cluster would hold addresses without a
// lease. The lock of data_dir still refuses a second member.
func (f roleFinding) role() Role {
	switch {
	case !f.isApart:
		return Member
	case !f.isRecorded:
		// Releases up to 81c69e18 record no member. This daemon may have been it, beside an unused default file.
		mayHaveBeenMember := f.hadMember && !f.matchesPush
		hasOtherWork := f.bothServe && !f.sharesAddress
		if hasOtherWork && !mayHaveBeenMember {
			return Standalone
		}
		return Member
	case f.sharesAddress && !f.isElsewhere:
		return Conflicting
	}
	return Standalone
}

// served is what Membership needs to know about a configuration.
type served struct {
	addresses []netip.Addr // the virtual addresses, except the link-local ones
	isEmpty   bool         // it has no instance and no virtual server
	instance  string       // the value of `instance`
	namespace string       // the value of net_namespace
}

// sharedWith returns the first address that both have, or the zero Addr.
func (s served) sharedWith(other served) netip.Addr {
	for _, a := range s.addresses {
		if slices.Contains(other.addresses, a) {
			return a
		}
	}
	return netip.Addr{}
}

func servedBy(src config.Source, nodeID string) served {
	c, _ := config.Load(src, config.Options{NodeID: nodeID, Env: os.Getenv})
	if c == nil {
		return served{isEmpty: true}
	}
	s := served{isEmpty: len(c.Instances)+len(c.VirtualServers) == 0, instance: c.Global.Instance, namespace: c.Global.NetNamespace}
	for _, i := range c.Instances {
		for _, a := range i.Addresses() {
			if addr := a.Prefix.Addr(); !addr.Is6() || !addr.IsLinkLocalUnicast() {
				s.addresses = append(s.addresses, addr)
			}
		}
	}
	return s
}

// leavesMeshToOther reports whether a running daemon without a mesh must ignore the default mesh.conf,
// which has appeared since its start. The daemon in the usual run directory is the one that commands reach,
// so it joins unless another has.
func (l *loader) leavesMeshToOther() bool {
	dataDir := l.opt.defaultDataDir()
	if dataDir == "" || l.dataDirs.has(dataDir) {
		return false
	}
	if isDataDirInUse(dataDir) {
		return true
	}
	member, isRecorded := readIdentity(dataDir)
	isUsual := l.opt.RunDir == DefaultRunDir() && (!isRecorded || member.Network == DefaultRunDir())
	running := l.opt
	running.Given = Given{PIDFile: l.opt.PIDFile}
	return !isUsual && running.Membership().Role != Member
}
