// Package logsink writes the daemon's slog records to the outputs that keepalived's options select:
// the console (-l), syslog (-S, unless -G) and a file (-g).
//
//	slog.Logger ── Handler ──(queue, 1024 lines)── writer ─┬─ console
//	   formats one line        full: counted as dropped    ├─ /dev/log
//	                                                       └─(queue)── file
//
// Invariants:
//   - A caller never waits for an output. It formats its line and queues it. If the queue is
//     full the line is dropped, and the number of dropped lines is logged later.
//   - A line that repeats within a second is written once, followed by the number of repeats.
//     Lines are equal if their level, message and attributes are. Up to 32 different lines are
//     remembered.
//   - A file on a hung file system delays neither Open nor the other outputs for more than a
//     second.
//   - Lines reach all outputs in the order of the calls.
//   - Nothing is written before Open or after Close. Close writes the queued lines, for at most
//     a second, so main calls it before it exits.
//
// Each process recreates a renamed or removed file within a second, so logrotate needs no signal.
// Lines for systemd's journal carry their priority.
//
// Without a syslog daemon, lines go to stderr, and /dev/log is retried at most once a second.
//
// The three processes log as keepmesh, keepmesh_vrrp and keepmesh_cluster, or in place of
// keepalived as Keepalived, Keepalived_vrrp and Keepalived_healthcheckers.
package logsink
