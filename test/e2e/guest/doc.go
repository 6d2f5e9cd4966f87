// Package guest holds the end-to-end tests that need a kernel of their own:
// they run the built binary, and keepalived beside it, in a virtual machine.
//
//	CGO_ENABLED=0 go test -exec "$PWD/bin/vmexec" ./test/e2e/guest
//
// One guest runs all tests. Its hosts are those of package lab: a director, two
// real servers and a client, each with its own IPVS. The kernel's tables have to be
// equal line by line at every step of a scenario to those of keepalived with the same
// configuration: testdata/keepalived has them. Where they are not, and where the two
// meet each other, keepalived runs on the same hosts. This records it anew:
//
//	KEEPMESH_RECORD=1 CGO_ENABLED=0 go test -exec "$PWD/bin/vmexec" ./test/e2e/guest
//
// Web servers and the client's requests are those of the test process, with
// sockets made inside the hosts: starting a program is what costs most in a
// guest.
package guest
