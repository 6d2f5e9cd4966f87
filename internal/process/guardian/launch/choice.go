package launch

// This file decides what runs when a file is damaged. It does no I/O.

// meshChoice is what a load makes of mesh.conf.
type meshChoice int

const (
	runWithoutMesh meshChoice = iota
	runTheFile
	keepRunning // the reload is refused
	// runDamaged keeps the mesh off until the file is fixed. The recorded fencing policy still applies.
	runDamaged
)

// meshFinding is what a load has found out about mesh.conf.
type meshFinding struct {
	missing    bool // it does not exist, which is allowed before a node has joined
	valid      bool
	member     bool // the other nodes still rely on this one to respect the fencing policy
	waived     bool // the operator has run `keepmesh cluster standalone`
	reload     bool // the daemon is running
	wasDamaged bool // and its mesh is off already because of damage
}

// choice never lets an error take a working mesh away, unless the operator has asked for that.
func (f meshFinding) choice() meshChoice {
	switch {
	case f.missing && !f.member:
		return runWithoutMesh
	case f.valid:
		return runTheFile
	case f.reload && !f.wasDamaged && !f.waived:
		return keepRunning
	}
	return runDamaged
}

// textChoice is what a load makes of keepalived.conf or a pushed version.
type textChoice int

const (
	runAsWritten     textChoice = iota // with whatever parts are usable, as keepalived does
	refuseEmpty                        // the reload is refused
	keepWorkingParts                   // see config.Config.Follow
)

// textFinding is what a load has found out about a text that could be parsed.
type textFinding struct {
	first     bool // no text is running yet
	emptied   bool // it has no statement, but the running one has
	released  bool // the node returns from a pushed version to its own file
	newErrors bool // it has errors that the running one did not have
}

func (f textFinding) choice() textChoice {
	switch {
	case f.first:
		return runAsWritten
	case f.emptied && !f.released: // a node that had no file before the first push has none afterwards
		return refuseEmpty
	case f.newErrors:
		return keepWorkingParts
	}
	return runAsWritten
}
