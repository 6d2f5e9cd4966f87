package ipc

import (
	"fmt"
	"strings"
	"time"
)

// PreemptMode names the setting that stops or delays an instance's preemption. It is empty if the
// instance preempts at once. Nodes exchange these values, so they must not change.
type PreemptMode string

// The modes without a parameter.
const (
	// NoPreempt means that the instance never takes over from a live master.
	NoPreempt PreemptMode = "nopreempt"
	// PreemptByCloudHandover means that the master hands over by itself, and nobody preempts.
	PreemptByCloudHandover PreemptMode = "cloud_address"
	// PreemptAfterSync means that the instance waits until it has the master's connections.
	PreemptAfterSync PreemptMode = "keep_connections"
)

const preemptDelayPrefix = "preempt_delay "

// PreemptAfter returns the mode of an instance with a preempt_delay.
func PreemptAfter(delay time.Duration) PreemptMode {
	return PreemptMode(fmt.Sprintf("%s%g", preemptDelayPrefix, delay.Seconds()))
}

// IsDelay reports whether the mode was made by [PreemptAfter].
func (m PreemptMode) IsDelay() bool { return strings.HasPrefix(string(m), preemptDelayPrefix) }

// PreemptMode returns Patience as its type.
func (i *InstanceStatus) PreemptMode() PreemptMode { return PreemptMode(i.Patience) }
