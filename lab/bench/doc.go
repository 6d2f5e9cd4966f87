// Command bench measures keepmesh and keepalived side by side and prints
// ratios; `make bench` runs it.
//
// Three systems run at the same time, each in its own lab: keepalived, keepmesh without a mesh, and
// keepmesh with one. They take turns in every round, in rotating order, so that other load on the
// machine affects them equally. Absolute figures are valid only for that machine and hour. The
// result of a run is the ratio of two medians.
//
// The benchmark corrects for the noise of a shared or virtual machine:
//
//   - A sample in whose window the hypervisor stole more than 2 % of the time is thrown
//     away and taken again; the row says how many were.
//   - Memory that a hypervisor has taken back is faulted in before fifty nodes start.
//   - Times are the kernel's timestamps of frames as they enter the switch. A
//     measure in which the sniffer lost frames fails.
//   - Outages depend on the phase of the advert interval at which the host
//     died. The lateness of the first advert against the successor's own timer
//     does not, and is compared instead.
//   - Every keepmesh host runs a copy of the binary, so that its proportional
//     memory is not shared with the other hosts of the lab.
//   - CPU is read from the kernel's per-process clocks, exact to the nanosecond,
//     not from ticks.
//
// Each row is one line of JSON in the -out file, and the table at the end shows the same data. The
// measures are listed in main.go, each with the function that documents it.
package main
