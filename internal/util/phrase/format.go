// Package phrase has the formats and small helpers with which messages and reports are worded.
package phrase

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// NoBreak is a space that does not end a line. It is printed as a plain space.
const NoBreak = "\u00a0"

// Listed sorts names and formats them as "lb1, lb2 and lb3".
func Listed(names []string) string { return Joined(names, "and") }

// Joined is like Listed, with another conjunction.
func Joined(names []string, conjunction string) string {
	names = slices.Sorted(slices.Values(names))
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " " + conjunction + " " + names[len(names)-1]
}

// Plural formats "1 real server" or "2 real servers".
func Plural[N int | uint64](n N, what string) string {
	if n != 1 {
		what += "s"
	}
	return fmt.Sprint(n, " ", what)
}

// Either returns yes if cond is true, and no otherwise.
func Either[T any](cond bool, yes, no T) T {
	if cond {
		return yes
	}
	return no
}

// Bit returns 1 for true and 0 for false.
func Bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Age formats a duration for people.
func Age(d time.Duration) string {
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

// Abridged is "A, B" or "A, B, 3 more".
func Abridged(names []string) string { return FirstOf(names, 2) }

// FirstOf joins the first count names, and counts the rest if there are several.
func FirstOf(names []string, count int) string {
	if more := len(names) - count; more > 1 {
		names = append(slices.Clone(names[:count]), fmt.Sprint(more, " more"))
	}
	return strings.Join(names, ", ")
}

// Stall formats a stall of ms milliseconds as "1.2 s on Sunday 02:13", with a date instead of the weekday after six days.
func Stall(ms int64, at, now time.Time) string {
	day := Either(now.Sub(at) > 6*24*time.Hour, "2 January 15:04", "Monday 15:04")
	return fmt.Sprintf("%s on %s", Age(time.Duration(ms)*time.Millisecond), at.Local().Format(day))
}
