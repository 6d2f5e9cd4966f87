package main

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
)

// durationFlag is a duration flag that also accepts days.
type durationFlag struct{ pflag.Value }

// takeDays makes every duration flag of a command accept days.
func takeDays(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "duration" {
			f.Value = durationFlag{f.Value}
			if f.DefValue == "0s" {
				f.DefValue = "0" // pflag hides the default "0" for every type
			}
		}
	})
}

func (s durationFlag) Set(text string) error {
	length, err := parseDuration(text)
	if err != nil {
		return err
	}
	return s.Value.Set(length.String())
}

// parseDuration accepts 90s, 30m, 12h, 2d and 1d12h.
func parseDuration(text string) (time.Duration, error) {
	var days uint64
	hours, daysErr := text, error(nil)
	if n, rest, ok := strings.Cut(text, "d"); ok {
		days, daysErr = strconv.ParseUint(n, 10, 16)
		hours = "0" + rest
	}
	length, err := time.ParseDuration(hours)
	length += time.Duration(days) * 24 * time.Hour
	if daysErr != nil || err != nil || length < 0 {
		return 0, errors.New("use a number with a unit, such as 90s, 30m, 12h or 2d")
	}
	return length, nil
}
