// Package snmp serves keepalived's MIBs as a subagent of the host's snmpd: KEEPALIVED-MIB, VRRP-MIB
// (RFC 2787) and VRRPV3-MIB (RFC 6527), with their traps. Existing templates and scripts find the
// same objects, with the same types and indexes.
//
//	config, snapshot, servers ── View ──▶ tree of columns ──▶ agentx.Agent ◀──▶ snmpd
//	state changes ────────────── traps ──────────┘
//
// A tree is an immutable snapshot. Its values are computed on request, so a table of 40,000 real
// servers costs only its indexes.
//
// Where keepalived deviates from its own MIB, clients depend on the deviation, so it is copied and
// marked with a comment.
package snmp
