// Package vrrpd is the vrrp process (`keepmesh vrrp`), the second of the daemon's three processes.
// It runs the VRRP speaker and the BFD sessions, and adds and removes addresses, routes and rules.
// It waits for no disk and starts no script, and the only requests that it serves are a load
// balancer's probes.
//
//	guardian ──control──▶ ┌──────────────────────────────┐
//	                      │ one loop, one goroutine      │──▶ netif: addresses, GARP
//	control ◀──events───▶ │ fencing, Router, gate        │◀── netif: links, addresses
//	                      └──────────────────────────────┘
//
// If the guardian dies (end of file on the control socket), the process stops in order: it resigns
// with priority 0 and removes its addresses. If the control process dies or hangs, VRRP is not
// affected. Messages that it does not read are dropped, and a Snapshot brings it up to date when it
// is back.
package vrrpd
