// Package process has no code. Its packages are the three processes of the daemon, which connect the
// engines and the features. They are separate so that a slow script or a crash in the control process
// moves no address.
//
// Read in this order:
//
//	guardian/launch/  turns the command line into a running guardian, and loads the configuration
//	guardian/         starts, reloads and restarts the other two processes
//	vrrpd/            the real-time loop, with VRRP, fencing, BFD and the addresses
//	vrrpd/defence/    decides how a holder reacts when another host claims its address (pure)
//	vrrpd/offload/    runs blocking system calls outside the loop
//	vrrpd/probeport/  answers the probes of load balancers
//	control/          runs everything else; services.go lists its services
//
// daemon/ipc has the messages between the processes, and docs/internals/architecture.md has a diagram.
// guardian and vrrpd each have a DESIGN.md.
package process
