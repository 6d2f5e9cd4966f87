package mtu

import "testing"

func TestPacketLossIsNoMTUProblem(t *testing.T) {
	lost := 0
	burst := func(size, _ int) bool { // the first large packets are lost by chance
		if size > smallEcho {
			lost++
		}
		return size == smallEcho || lost > 1
	}
	if onlyLargeLost(1500, burst) {
		t.Error("a burst of loss counts as an MTU problem")
	}
	if !onlyLargeLost(1500, func(size, _ int) bool { return size <= 1200 }) {
		t.Error("a path MTU of 1200 is not found")
	}
}
