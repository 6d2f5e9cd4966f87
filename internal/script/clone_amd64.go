package script

// cloneShared is cloneCopy with CLONE_VM, whose cost does not depend on the size of the heap.
// The child runs beside the parent on the same memory, so it uses only registers and never
// touches the stack.
//
// It cuts the CPU time of a script from 3.1 to 1.2 ms with a heap of 32 MiB, and from 11 to 1.2 ms with
// 256 MiB (BenchmarkStart). A node with 100 instances that each run /bin/true once a second needs 0.7
// times the CPU time of keepalived with it, and 1.3 to 1.5 times without it.
func cloneShared(first *step, status uintptr, buffer *uintptr) (pid, errno uintptr)
