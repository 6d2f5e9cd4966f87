package phrase

import (
	"net/netip"
	"slices"
	"strings"
)

// VerdictAlarmText returns the text of the alarm about a node's verdict on an instance.
func VerdictAlarmText(instance, node, verdict string) string {
	return instance + " on " + node + ": " + verdict
}

// BuiltinTracker reports whether the daemon itself uses a tracker to keep an instance from holding,
// and for which instance. The ID of such a tracker means nothing to an operator; its cause says all.
func BuiltinTracker(id string) (instance string, ok bool) {
	kind, instance, _ := strings.Cut(id, ":")
	return instance, slices.Contains([]string{"mute", "mesh", "kernel", "config"}, kind)
}

// FamilyName returns the value of status.Instance.Family for IP version f.
func FamilyName(f int) string { return Either(f == 6, "ipv6", "ipv4") }

// BareAddress returns an address in canonical form, without its prefix length.
func BareAddress(vip string) string {
	text, _, _ := strings.Cut(vip, "/")
	if a, err := netip.ParseAddr(text); err == nil {
		return a.String()
	}
	return text
}

// BareAddresses applies BareAddress to each address.
func BareAddresses(vips []string) []string {
	out := make([]string, len(vips))
	for n, v := range vips {
		out[n] = BareAddress(v)
	}
	return out
}
