package events

import (
	"net/netip"
	"regexp"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Releases up to 4c10602d stored events without a reason code. This file recovers the
// fields from their sentences. The patterns describe those releases, so they must not follow later
// changes of wording.

var (
	legacyPredecessor = regexp.MustCompile(` \(after (\S+)\)$`)
	legacySilence     = regexp.MustCompile(`(?:nobody heard for|no advert heard for|no advert from \S+ for) ([\d.]+(?:h|m|s|ms|µs)[\dhmsµ.]*)`)
)

// legacyReasons are the reasons of state changes that something depends on. A group in the pattern
// captures the peer's address.
var legacyReasons = []struct {
	code    reasoncode.Code
	pattern *regexp.Regexp
}{
	{reasoncode.AdvertTimeout, regexp.MustCompile(`^no advert (?:from (\S+)|heard) for `)},
	{reasoncode.Preempted, regexp.MustCompile(`^priority \d+ is above \d+ of (\S+)`)},
	{reasoncode.MasterResigned, regexp.MustCompile(`^(\S+) resigned`)},
	{reasoncode.HigherPriority, regexp.MustCompile(`^(\S+) has (?:our )?priority \d+`)},
	{reasoncode.HolderUnreachable, regexp.MustCompile(`^no answer from the holder`)},
	{reasoncode.HolderSilentOnLAN, regexp.MustCompile(`^the holder's address is silent`)},
	{reasoncode.HolderStalled, regexp.MustCompile(`^the holder's adverts are older`)},
}

// legacyCause recovers the code and the peer from the reason that a release before capability 4
// gave for a state. The code is Unspecified if the sentence is not recognised.
func legacyCause(reason string) ipc.Cause {
	for _, known := range legacyReasons {
		match := known.pattern.FindStringSubmatch(reason)
		if match == nil {
			continue
		}
		cause := ipc.Cause{Code: known.code}
		if len(match) > 1 {
			cause.Peer, _ = netip.ParseAddr(match[1])
		}
		return cause
	}
	return ipc.Cause{Code: reasoncode.Unspecified}
}

// FillLegacy sets Reason, and the fields that can be recovered, in an event that a release before
// capability 4 stored. Other events are left as they are.
func (e *Event) FillLegacy() {
	if e.Reason != "" {
		return
	}
	e.Reason = reasoncode.Unspecified
	switch e.Kind {
	case reasoncode.KindState, reasoncode.KindGroup:
		e.fillLegacyState()
	case reasoncode.KindMesh:
		e.fillLegacyMesh()
	}
}

func (e *Event) fillLegacyState() {
	move, reason, _ := strings.Cut(e.Text, ": ")
	e.To = ipc.RouterState(move)
	if from, to, found := strings.Cut(move, " -> "); found {
		e.From, e.To = ipc.RouterState(from), ipc.RouterState(to)
	}
	cause := legacyCause(reason)
	e.Reason = cause.Code
	e.Peer = cause.Peer
	e.SilenceMS = legacySilenceMS(e.Text)
	if match := legacyPredecessor.FindStringSubmatch(e.Text); match != nil {
		e.Predecessor = match[1]
	}
}

var legacyMemberStatuses = map[string]reasoncode.Code{
	"is alive":   reasoncode.MemberAlive,
	"is suspect": reasoncode.MemberSuspect,
	"is dead":    reasoncode.MemberDead,
	"has left":   reasoncode.MemberLeft,
}

func (e *Event) fillLegacyMesh() {
	subject, rest, _ := strings.Cut(e.Text, " ")
	switch code, isStatus := legacyMemberStatuses[rest]; {
	case isStatus:
		e.Reason = code
		e.Member = subject
	case strings.HasPrefix(rest, "is alone on "):
		e.Reason = reasoncode.NodeIsolated
		e.SilenceMS = legacySilenceMS(e.Text)
	case rest == "is not alone any more":
		e.Reason = reasoncode.NodeReconnected
	}
}

func legacySilenceMS(text string) int64 {
	match := legacySilence.FindStringSubmatch(text)
	if match == nil {
		return 0
	}
	silence, _ := time.ParseDuration(match[1])
	return silence.Milliseconds()
}
