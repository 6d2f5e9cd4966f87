// Package service has no code. Its packages are shared by the services of the control process. A service
// is a feature with an entry in internal/process/control/services.go, and its code is in that feature's
// folder.
//
// Read in this order:
//
//	host/      the interface between the process and a service; start with service.go and host.go
//	snapshot/  caches the last state that the vrrp process reported
//	alarms/    keeps the alarms that this node raises about itself
//	hosttest/  test doubles for package host
//
// internal/connreset is a small service to copy from.
package service
