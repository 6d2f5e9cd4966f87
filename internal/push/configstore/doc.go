// Package configstore records on a node's disk which configuration it runs, either its own file or a
// pushed version, and until when that version is on trial.
//
//	DATA_DIR/config/journal.json     the active version, the rollback target and the deadline
//	DATA_DIR/config/v12/...          a version as plain files, with version.json and a copy of the own file
//	DATA_DIR/config/copies/...       a second copy of each version, in case one is damaged
//	DATA_DIR/config/accepted_errors  the errors of the configuration that are not new on this node
//	RUN_DIR/journal.json             a journal that could not be written to DATA_DIR yet
//
// Nothing here needs the mesh, the replicated store or another node. Before a version is applied,
// it is stored completely, together with the previous one and a deadline. The daemon that runs at
// the deadline, or starts after it, can then roll back by itself, even if the disk is full or
// read-only by then. The guardian and the control process both write, under a lock.
package configstore
