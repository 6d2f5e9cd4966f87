package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// valuesByNode formats "1s on lb1 and 2s on lb2".
func valuesByNode(by map[string][]string) string {
	var parts []string
	for value, nodes := range by {
		parts = append(parts, value+" on "+listed(nodes))
	}
	slices.Sort(parts)
	return strings.Join(parts, " and ")
}

// listed sorts names and formats them as "lb1, lb2 and lb3".
func listed(names []string) string { return joined(names, "and") }

// joined is like listed, with another conjunction.
func joined(names []string, conjunction string) string {
	names = slices.Sorted(slices.Values(names))
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " " + conjunction + " " + names[len(names)-1]
}

func bareAddress(vip string) string {
	text, _, _ := strings.Cut(vip, "/")
	if a, err := netip.ParseAddr(text); err == nil {
		return a.String()
	}
	return text
}

func bareAddresses(vips []string) []string {
	out := make([]string, len(vips))
	for n, v := range vips {
		out[n] = bareAddress(v)
	}
	return out
}

// plural formats "1 real server" or "2 real servers".
func plural[N int | uint64](n N, what string) string {
	if n != 1 {
		what += "s"
	}
	return fmt.Sprint(n, " ", what)
}

func either[T any](cond bool, yes, no T) T {
	if cond {
		return yes
	}
	return no
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// age formats a duration for people.
func age(d time.Duration) string {
	switch {
	case d < 0:
		return "0 s"
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 24*time.Hour:
		return fmt.Sprintf("%d h %d min", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%d d %d h", int(d.Hours())/24, int(d.Hours())%24)
}

// abridged is "A, B" or "A, B, 3 more".
func abridged(names []string) string { return firstOf(names, 2) }

// firstOf joins the first count names, and counts the rest if there are several.
func firstOf(names []string, count int) string {
	if more := len(names) - count; more > 1 {
		names = append(slices.Clone(names[:count]), fmt.Sprint(more, " more"))
	}
	return strings.Join(names, ", ")
}
