// Package restart defines what the processes of a daemon leave to their successors in
// `keepmesh restart`, and how they pass it on. That lets an operator upgrade without moving an address.
//
//	old guardian   runs the new binary on trial, then execs it with a [Daemon]
//	new guardian   rebuilds that configuration from its [Loaded] inputs, and has a new vrrp process prepare it
//	old control    receives HandOver, sends a [Control], and exits
//	old vrrp       receives HandOver, sends a [VRRP], and exits
//	new vrrp       commits, and continues with the VRRP
//	new control    starts, and continues with the Control
//
// The old children keep working until they are asked, so the time without adverts does not include
// the exec or the loading of the configuration.
//
// If the gap cannot be bridged, the children stop as at a shutdown before the exec. The Daemon is
// passed on all the same, with the [Resolved] part of the Control.
//
// Unlike the other messages of package ipc, all of this crosses releases: the JSON of the three types, the
// names of the [Files], the messages HandOver, HandedOver, Reload and Stop, the variables and
// [TrialCommand]. Keys may be added. Any other change needs a new [Format], and every release must read all earlier ones.
//
// Read in this order:
//
//	state.go             the format, and the state of the guardian and the vrrp process
//	control.go           the state of the control process
//	loaded.go, files.go  the inputs of the configuration, and the open files
//
// Each process has its own steps in its restart.go. DESIGN.md lists what is carried over.
package restart
