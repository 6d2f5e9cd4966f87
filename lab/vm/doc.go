// Package vm runs a test binary inside a virtual machine with Debian's cloud
// kernel, for what the kernel of a developer's or a CI machine may lack: IPVS,
// VLANs, VRFs, ipvlan, MPLS, loadable modules, a private clock.
//
//	go test -exec vmexec ./pkg
//	   │
//	   ├─ FindKernel   apt-get download + dpkg-deb -x into a cache directory, depmod
//	   ├─ image        modules, programs with their libraries, the test
//	   │               binary, the program under test, one init: newc cpio
//	   ├─ qemu         first serial port: output; second: the exit code,
//	   │               and the files that are kept
//	   └─ guest        pid 1 mounts, starts the test, reports, and exits
//
// The guest's init and the program that boots it are the same binary, so Main must be the first
// call of its main. Nothing is installed on the machine, and only the cache directory is changed.
// The guest has no disk and no network card. Its only networks are those that the tests build from
// namespaces inside it.
//
// Invariants:
//   - A guest dies with its qemu, and qemu with the process that booted it.
//   - A missing exit code is never treated as 0: a guest that panicked,
//     hung or was killed fails.
//   - Modules are loaded as on any machine: by modprobe, when a program or the
//     kernel asks. The image has the network modules and their dependencies.
//
// At most two guests run on a machine at once, enforced by file locks in the cache directory. A
// third one waits.
package vm

// InsideVariable is set to "1" in the environment of everything in a guest.
const InsideVariable = "KEEPMESH_VM"
