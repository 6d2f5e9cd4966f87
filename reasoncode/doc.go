// Package reasoncode lists the machine-readable reasons for events and state changes.
//
// Every event carries a Code next to its text. Programs, including keepmesh itself, decide by the
// code and by the event's other fields; the text is for people and may change in any release.
//
// To add a code, declare it in codes.go, list it under its kind in kinds.go, and run
//
//	make generate
package reasoncode

// Code says why an event happened. It is the value of the JSON key "reason". Later releases add
// codes, so a reader must accept ones that it does not know.
type Code string

// Unspecified is the code of an event that an old build has stored without a code.
const Unspecified Code = "unspecified"
