// Package dump writes the files that keepalived 2.2.7 writes on SIGUSR1 (keepalived.data), SIGUSR2
// (keepalived.stats) and SIGRTMIN+2 (keepalived.json), so that exporters and scripts that read them
// keep working.
//
//	config.Config ─┐
//	ipc.Snapshot  ─┼─ Data, Stats, JSON ─ Write ─ $TMPDIR/keepalived.*
//	Env           ─┘
//
// Data, Stats and JSON are pure: they read no clock, file or kernel state. Order, indentation and
// wording are keepalived's, including its typos and oddities. A value that only a running
// keepalived has, such as a file descriptor or a debounce timer, is written as keepalived writes it
// when it is unset.
//
// The package keeps no state and starts no goroutine, so it is safe for concurrent use.
//
// Read in this order:
//
//	dump.go   keepalived.data, whose sections are in global.go, instance.go and others
//	check.go  the dump of virtual servers and their checks
//	json.go   keepalived.json and keepalived.stats
//	write.go  writes the files
package dump
