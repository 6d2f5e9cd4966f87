package config

import (
	"fmt"
	"slices"
)

// Release is a version of keepalived: major, minor and patch. The zero value means that the version
// is unknown, and is older than any other.
type Release [3]int

// ParseRelease reads the version from the output of `keepalived -v`, or returns the zero value.
func ParseRelease(banner string) (r Release) {
	if _, err := fmt.Sscanf(banner, "Keepalived v%d.%d.%d", &r[0], &r[1], &r[2]); err != nil {
		return Release{}
	}
	return r
}

// String returns the version as in "2.3.3".
func (r Release) String() string { return fmt.Sprintf("%d.%d.%d", r[0], r[1], r[2]) }

func (r Release) atLeast(other Release) bool { return slices.Compare(r[:], other[:]) >= 0 }

// The first releases that read a statement differently than 2.2.7.
var (
	releaseWithoutInterface = Release{2, 2, 8} // a unicast instance needs no interface
	releaseWithGlobalOff    = Release{2, 3, 0} // vrrp_strict and similar keywords accept off
	releaseWithFractions    = Release{2, 3, 2} // a script's interval may have a fraction
	releaseDecodingOnce     = Release{2, 3, 2} // the escapes of a script line are decoded once
)

// divergentBefore returns the severity of a statement that keepalived reads as keepmesh does only
// from the given release on.
func (d *decoder) divergentBefore(first Release) Severity {
	if d.opt.Keepalived.atLeast(first) {
		return Note
	}
	return divergent
}
