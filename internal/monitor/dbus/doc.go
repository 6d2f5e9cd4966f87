// Package dbus is keepalived's D-Bus service, org.keepalived.Vrrp1, with the same objects, methods,
// properties, signals and paths.
//
//	Configure, Changed, Stop ──▶ queue ──▶ one goroutine ──▶ system bus
//	                                                            │ methods
//	Actions ◀───────────────────────────────────────────────────┘
//
// Callers never wait for the bus. After a reconnect the service signals the current states, not the
// changes that were missed.
package dbus
