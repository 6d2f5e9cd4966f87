// Package status defines the reports of a node and of a cluster, and renders them for people.
//
// The files report*.go have the types, which are the JSON of the API and part of the Go API of
// daemon/client. The files text*.go render them as the output of status, explain and lvs.
//
// A report passes through three packages:
//
//	internal/cluster/peerstatus   collects a [Node] from each member
//	internal/diagnose             combines them into a [Status], with its holders and alarms
//	daemon/status                 renders the result ([Status.Write], [Status.Explain])
//
// The package is pure: it does no I/O beyond the writers that it is given.
package status
