package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// remedies has the fix for each cause of rejection. A rejected advert has arrived, so the network
// is not at fault: the two ends are configured differently.
var remedies = map[packet.Verdict]string{
	packet.AHMismatch:       sameAuth,
	packet.HMACMissing:      sameHMAC,
	packet.HMACMalformed:    sameHMAC,
	packet.HMACUnknownKey:   sameHMAC,
	packet.HMACWrong:        sameHMAC,
	packet.HMACStale:        "Synchronise the clocks of the nodes",
	packet.AuthTypeUnknown:  sameAuth,
	packet.AuthTypeMismatch: sameAuth,
	packet.PasswordWrong:    sameAuth,
	packet.AHWrong:          sameAuth,
	packet.VersionWrong:     "Use the same vrrp_version on all nodes",
	packet.IntervalWrong:    "Use the same advert_int on all nodes",
	packet.CastMismatch:     "Set unicast_peer on all nodes or on none",
	packet.SourceUnknown:    "Add the sender to unicast_peer on that node",
	packet.TTLWrong:         "The sender is outside the LAN, or a device on the path changes the TTL",
}

const (
	sameAuth = "Use the same authentication on all nodes, or another virtual_router_id if the sender serves other addresses"
	sameHMAC = "Use the same auth_hmac on all nodes"
)

// rejectionText describes the adverts that a node has recently rejected, and the fix. It is empty
// if there are none.
func (r *router) rejectionText(v *view, now time.Time) string {
	i := v.inst
	// as owner_ignore_adverts asks
	ignored := func(x ipc.Refusal) bool { return x.Cause == packet.Ignored.String() }
	if !isTrusted(v.node) || !slices.ContainsFunc(i.Refused, func(x ipc.Refusal) bool { return !ignored(x) }) ||
		now.Sub(localTime(v.node, i.RefusedAt, now)) >= max(transient, time.Duration(i.DownMS)*time.Millisecond) {
		return ""
	}
	// Leave out causes that have been fixed since.
	recent := slices.DeleteFunc(slices.Clone(i.Refused), func(x ipc.Refusal) bool {
		return time.Duration(x.AgeMS)*time.Millisecond >= max(transient, 3*time.Duration(i.AdvertMS)*time.Millisecond)
	})
	var text strings.Builder
	fmt.Fprintf(&text, "%s on %s rejected %s; the last came from %s", i.Name, v.node.Name, rejections(recent, "advert"), r.nameOf(i.Refuser))
	var given []string
	for verdict := range packet.Verdicts {
		cause := packet.Verdict(verdict)
		remedy := remedies[cause]
		if remedy != "" && !slices.Contains(given, remedy) && slices.ContainsFunc(recent, func(x ipc.Refusal) bool { return x.Cause == cause.String() }) {
			text.WriteString(". " + remedy)
			given = append(given, remedy)
		}
	}
	return text.String()
}

// verdict returns the text of a node's verdict. Adverts with auth_type AH use another IP protocol,
// so a node that differs from the holder receives nothing and may not know why; the text then names
// that cause.
func (r *router) verdict(i *ipc.InstanceStatus) string {
	if v := r.authMismatch(i); v != nil {
		return veto.InWords(i.Verdict) + ": " + authMismatchText(v, r.first)
	}
	return i.VerdictText
}

// verdictAlarmText returns the text of the alarm about a node's verdict. The usual case, in which only the
// adverts are lost, gets its remedy instead of the evidence, which explain shows.
func (r *router) verdictAlarmText(i *status.Instance, v *view, in *Input) string {
	lacksOnlyAdverts := v.inst.Verdict == veto.Vetoed.String() && v.inst.VerdictCode == reasoncode.VerdictLANSilent && r.authMismatch(v.inst) == nil
	hasKnownHolder := i.Held == status.ByOne && r.first != nil && r.first != v && r.first.holds()
	if !lacksOnlyAdverts || !hasKnownHolder {
		return phrase.VerdictAlarmText(i.Name, v.node.Name, r.verdict(v.inst))
	}
	return fmt.Sprintf("%s: %s gets no adverts from %s, which still holds the address. Allow %s from %[3]s to %[2]s",
		i.Name, v.node.Name, r.first.node.Name, in.advertTransport(r.first.inst))
}

// authMismatch returns the view of i if auth_type AH is why it hears nothing of the holder.
func (r *router) authMismatch(i *ipc.InstanceStatus) *view {
	at := slices.IndexFunc(r.views, func(v *view) bool { return v.inst == i })
	if at < 0 || r.first == nil || !r.views[at].protocolDiffers(r.first) {
		return nil
	}
	if code := i.VerdictCode; code != reasoncode.VerdictLANSilent && code != reasoncode.VerdictAuthMismatch {
		return nil
	}
	return r.views[at]
}

func (v *view) protocolDiffers(x *view) bool {
	return v.inst.Protocol != x.inst.Protocol && v.inst.Protocol != 0 && x.inst.Protocol != 0
}

func authMismatchText(v, x *view) string {
	if v.inst.Protocol != packet.ProtocolAH {
		v, x = x, v
	}
	return v.node.Name + " has auth_type AH and " + x.node.Name + " does not, so neither can read the other's adverts. " + sameAuth
}

// nameOf formats an address as "lb1 (10.0.0.1)" if it is a member's.
func (r *router) nameOf(address string) string {
	for _, v := range r.views {
		if v.inst.Source == address && address != "" {
			return v.node.Name + " (" + address + ")"
		}
	}
	return address
}

// rejections formats counts and causes: "3 adverts (2 wrong checksum, 1 wrong length)".
func rejections(list []ipc.Refusal, what string) string {
	var sum uint64
	var parts []string
	for _, r := range list {
		sum += r.Count
		// The values of Cause are fixed by the JSON and the metrics, and have an old name for the peer link.
		part := strings.Replace(r.Cause, "second wire: ", "peer link: ", 1)
		if len(list) > 1 {
			part = fmt.Sprintf("%d %s", r.Count, part)
		}
		parts = append(parts, strings.ReplaceAll(part, " ", phrase.NoBreak))
	}
	return fmt.Sprintf("%s (%s)", phrase.Plural(sum, what), strings.Join(parts, ", "))
}
