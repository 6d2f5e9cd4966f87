// Package vmtest holds the tests of lvs/ipvs against a real kernel. They belong
// in a virtual machine: any other machine mostly has no IPVS, or one that is in
// use.
package vmtest
