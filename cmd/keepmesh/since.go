package main

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// sinceFlag is a point in time, written as a duration before now or as for journalctl.
type sinceFlag struct {
	text string
	at   time.Time // zero if there is no limit
}

func (s *sinceFlag) String() string { return s.text }
func (*sinceFlag) Type() string     { return "TIME" }

func (s *sinceFlag) Set(text string) (err error) {
	s.text = text
	s.at, err = parseSince(text, time.Now())
	return err
}

// parseSince returns the time that a text stands for, or the zero time for a duration of 0. A text without a
// zone is in that of now.
func parseSince(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if age, err := parseDuration(compactAge(text)); err == nil {
		if age == 0 {
			return time.Time{}, nil
		}
		return now.Add(-age), nil
	}
	if rest, isUTC := strings.CutSuffix(text, " UTC"); isUTC {
		text, now = rest, now.UTC()
	}
	at, ok := parseMoment(text, now)
	if !ok {
		return at, errors.New("use a time such as 14:30 or \"2026-03-01 14:30\", or a number with a unit, such as 90s, 30m, 12h or 2d")
	}
	if epoch := time.Unix(0, 0); at.Before(epoch) {
		return epoch, nil // the zero time has a meaning of its own
	}
	return at, nil
}

// longUnits shortens the units that journalctl accepts. Each word comes before its own prefixes.
var longUnits = strings.NewReplacer(" ", "", "seconds", "s", "second", "s", "sec", "s", "minutes", "m", "minute", "m", "min", "m",
	"hours", "h", "hour", "h", "days", "d", "day", "d")

// compactAge turns "2 hours ago" into "2h", and returns any other text unchanged.
func compactAge(text string) string {
	if age, isAge := strings.CutSuffix(text, " ago"); isAge {
		return longUnits.Replace(age)
	}
	return text
}

// parseMoment parses a date, a time of today, or both. Seconds may have a fraction, as events prints them.
func parseMoment(text string, now time.Time) (at time.Time, ok bool) {
	if digits, isUnix := strings.CutPrefix(text, "@"); isUnix {
		seconds, err := strconv.ParseUint(digits, 10, 32)
		return time.Unix(int64(seconds), 0), err == nil
	}
	if text == "now" {
		return now, true
	}
	today := now.Format(time.DateOnly)
	text = strings.NewReplacer("today", today, "yesterday", now.AddDate(0, 0, -1).Format(time.DateOnly), "T", " ").Replace(text)
	for _, candidate := range []string{text, today + " " + text} {
		for _, layout := range []string{time.DateOnly, "2006-01-02 15:04", time.DateTime, time.DateTime + "Z07:00", time.DateTime + "Z0700"} {
			if at, err := time.ParseInLocation(layout, candidate, now.Location()); err == nil {
				return at, true
			}
		}
	}
	return time.Time{}, false
}
