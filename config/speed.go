package config

import (
	"fmt"
	"strings"
	"time"
)

const (
	// minFailoverTime is the lowest number that failover_speed takes.
	minFailoverTime = 100 * time.Millisecond
	// defaultTimeout is VRRP's timeout with the default interval and priority.
	defaultTimeout = 3600 * time.Millisecond
)

// speedTime returns the time that a failover_speed names, or false if it is not a decimal number.
func speedTime(speed string) (time.Duration, bool) {
	t, err := time.ParseDuration(speed + "s")
	return t, err == nil && strings.Trim(speed, "0123456789.") == ""
}

func failoverSpeed(f field[string]) codec {
	isValid := func(word string) bool {
		_, isNumber := speedTime(word)
		return isNumber || word == SpeedAuto || word == SpeedQuick || word == SpeedVRRP
	}
	const hint = "one of auto, quick, vrrp, or seconds from 0.1 up to VRRP's timeout"
	return optional(f, quote, withValue(such(f, isValid, "%q is unknown", hint)))
}

// checkSpeed rejects a number that is out of range. VRRP's timers then apply.
func checkSpeed(say sayFunc, speed *string, timeout time.Duration) {
	t, isNumber := speedTime(*speed)
	limit := max(timeout, minFailoverTime)
	if isNumber && (t < minFailoverTime || t > limit) {
		message := fmt.Sprintf("%s is out of range (%g to %g seconds)", *speed, minFailoverTime.Seconds(), float64(limit.Milliseconds())/1000)
		say("failover_speed", Error, OursOnly, message, "use a time up to VRRP's timeout, or vrrp")
		*speed = SpeedVRRP
	}
}

// timeout returns VRRP's timeout for a backup of the default priority, so that all nodes of an
// instance accept the same values.
func (i *Instance) timeout() time.Duration {
	return i.AdvertInterval*time.Duration(i.DownTimerAdverts) + i.AdvertInterval*6/10
}
