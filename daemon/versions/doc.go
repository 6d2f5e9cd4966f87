// Package versions describes the versions of the cluster's configuration: the head with its history
// and the running push, and the packed form of a version's files.
//
// daemon/client exposes these types, so this package must not import Raft. Package
// internal/push/versionlog stores them.
package versions
