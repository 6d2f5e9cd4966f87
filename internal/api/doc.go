// Package api serves the HTTP API and the status page, and decides who may use them.
// The commands of keepmesh, daemon/client and the browser all reach the daemon through it.
//
//	api.sock     ──▶ file permissions, root or reader ───┐
//	http_listen  ──▶ Host header, tokens, certificates ──┴─▶ parameters ──▶ turn ──▶ If-Match ──▶ audit ──▶ route
//	the mesh port, authenticated by the link ──▶ routes for other members
//
// The package implements the routes for status, events, health checks and the key-value store.
// Services add their own through Options.
//
// Read in this order:
//
//	api.go                       the server and its routes
//	socket.go, listener.go       api.sock, and the address of http_listen
//	auth.go, rights.go           who a network client is, and what it may do
//	preconditions.go, audit.go   the steps before a write
//	status.go, events.go, kv.go  the handlers
//	web/                         the status page and the OpenAPI description
package api
