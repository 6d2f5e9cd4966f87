// Package stall keeps this node's stall history on disk and derives its failover time from it.
//
// A stall is a period in which the vrrp process did not run or was not heard, as when a VM is
// paused. With failover_speed auto, a node that rarely stalls may be replaced sooner.
//
// Read in this order:
//
//	stallhistory/  the rules (pure), with the DESIGN.md
//	recorder.go    adds the clock and the file
package stall
