// Package e2e holds the end-to-end tests. They run the built binary in network namespaces as a user
// would, some of them beside keepalived 2.2.7.
//
// Every lab has a tape, which records each advert and announcement that enters a switch. Tests
// check the tape, the kernel's addresses and the daemon's output, and never its internal state.
// KEEPMESH_BIN names a binary to test instead of a fresh build.
package e2e
