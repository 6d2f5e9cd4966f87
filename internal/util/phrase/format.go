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

// Duration formats a duration that an operator has chosen, as "2 h" or "1 min 30 s". Unlike Age, it
// rounds only to milliseconds.
func Duration(d time.Duration) string {
	d = d.Round(time.Millisecond)
	var parts []string
	if hours := int(d / time.Hour); hours > 0 {
		parts = append(parts, fmt.Sprintf("%d h", hours))
	}
	if minutes := int(d % time.Hour / time.Minute); minutes > 0 {
		parts = append(parts, fmt.Sprintf("%d min", minutes))
	}
	if rest := d % time.Minute; rest > 0 || len(parts) == 0 {
		parts = append(parts, fmt.Sprintf("%g s", float64(rest.Milliseconds())/1000))
	}
	return strings.Join(parts, " ")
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

// Stall formats a stall of ms milliseconds as "1.2 s on Sunday 2026-01-04 02:13 +0100".
func Stall(ms int64, at time.Time) string {
	return fmt.Sprintf("%s on %s %s", Age(time.Duration(ms)*time.Millisecond), at.Local().Weekday(), Minute(at))
}

// Time formats a time for a message of the daemon, as "2026-01-04 02:13:05 +0100". The reader may be
// in another zone, and the status page converts this format to the browser's.
func Time(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05 -0700") }

// Minute is like Time, without the seconds.
func Minute(t time.Time) string { return t.Local().Format("2006-01-02 15:04 -0700") }
