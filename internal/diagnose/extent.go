package diagnose

import (
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// A verdict names one cause. These functions continue it with the extent of the outage.

// otherOutagesText counts the unserved routers that the verdict on r omits.
func (r *router) otherOutagesText(all []*router) string {
	if r.finding.isInMinority { // it cannot know what the other nodes serve
		return ""
	}
	count := 0
	for _, x := range all {
		count += phrase.Bit(x.finding.state == status.NotServed && x.finding.cause != r.finding.cause)
	}
	return eitherText(count, "other instance")
}

// otherVirtualsText counts the virtual servers that fail on the holders of some routers, except the one that
// the verdict on r names.
func (r *router) otherVirtualsText(some []*router) string {
	if r.finding.state != status.NotServed || r.finding.isInMinority {
		return ""
	}
	failed := map[string]bool{}
	for _, x := range some {
		if x.first == nil || !x.first.current() {
			continue
		}
		for _, f := range x.failedVirtuals(x.first) {
			failed[f.Virtual] = true
		}
	}
	if r.finding.cause.reason == reasoncode.BalancerTrouble {
		return eitherText(len(failed)-1, "other virtual server")
	}
	return eitherText(len(failed), "virtual server")
}

// eitherText returns "; 3 other instances are not served either", or "" for none.
func eitherText(count int, noun string) string {
	if count <= 0 {
		return ""
	}
	return "; " + phrase.Plural(count, noun) + phrase.Either(count == 1, " is", " are") + " not served either"
}
