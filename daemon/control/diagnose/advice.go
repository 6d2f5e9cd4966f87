package diagnose

import "github.com/keepmesh/keepmesh/daemon/status"

// localKinds are the kinds whose command must be run on the node that has raised the alarm.
var localKinds = []string{status.OfReload, status.OfCertificate, status.OfStore}

// releaseHere is what a detached node of a release before capability 5 suggests. On any other node
// that command would return the whole cluster to its own files.
const releaseHere = "keepmesh config release"
