// Package settings defines the form in which a configuration reaches the vrrp and control
// processes. It is already translated, so the vrrp process parses no text and holds only what it
// needs. The control process also gets the text, to compare it with that of other nodes. The
// guardian sends each generation in a memory file.
//
// Read in this order:
//
//	settings.go  the settings of the vrrp process
//	services.go  those of cloud addresses, IPVS, SNMP and D-Bus
//	translate/   converts the model of package config to the engines' settings
//	engines.go   derives the packets, leases and addresses of an instance
//	facts/       records what was found on the host during a load
package settings
