// Package peerlink is the authenticated UDP link between the vrrp processes of a mesh. It has the sockets,
// the members and their keys, and knows on which paths each member is heard. Package wire has the format.
//
// A datagram is sealed once, and sent on each path to its receiver:
//
//	one or two bind addresses     every message
//	the LANs of instances         copies, mainly of lease messages and polls (lan.go)
//	extra ports                   the instances with advert_transport udp PORT
//
// Queries and answers carry four protocols, which the top bits of their nonces tell apart:
//
//	bit 63    an election, package election
//	bit 62    a poll, package pair
//	bit 61    a notice, package twoholders
//	none      the veto
//
// The link decides nothing about addresses. Everything runs on one loop, and sending and receiving do not
// allocate.
package peerlink
