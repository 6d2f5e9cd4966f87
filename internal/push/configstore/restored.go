package configstore

import "strings"

// BranchPrefix starts the Journal.Cluster of a node that has continued the history alone.
const BranchPrefix = "branch-"

// IsBranched reports whether the journal follows a branch, so that no other node may have its version.
func (j *Journal) IsBranched() bool { return strings.HasPrefix(j.Cluster, BranchPrefix) }

// Earlier returns the hashes of the stored versions that were active here before a version, by number.
func (d Disk) Earlier(version uint64) map[uint64]string {
	hashes := map[uint64]string{}
	for _, n := range d.provenVersions() {
		if a, err := d.about(n); err == nil && n < version {
			hashes[n] = a.Hash
		}
	}
	return hashes
}

// HasSuperseded reports whether the journal's version has replaced a text with this hash on this node.
func (d Disk) HasSuperseded(j *Journal, hash string) bool {
	if active, err := d.about(j.Version); err != nil || active.Hash == hash || j.Trial != nil {
		return false
	}
	for _, earlier := range d.Earlier(j.Version) {
		if earlier == hash {
			return true
		}
	}
	return false
}

// IsAheadOf reports whether another cluster than the journal's runs a text that this node has replaced
// since. That happens if the other nodes were restored from older backups.
func (d Disk) IsAheadOf(j *Journal, cluster, activeHash string) bool {
	return j.Cluster != cluster && d.HasSuperseded(j, activeHash)
}
