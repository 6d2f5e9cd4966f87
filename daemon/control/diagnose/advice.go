package diagnose

// releaseHere is what a detached node of a release before capability 5 suggests. On any other node
// that command would return the whole cluster to its own files.
const releaseHere = "keepmesh config release"
