package restart

import "strings"

// CompleteFormat1 adds to a Control of format 1 the states of tracked processes, which only the
// VRRP has there. A fork_delay or terminate_delay that was running starts again.
func CompleteFormat1(forControl, forVRRP Files) error {
	var control Control
	var vrrp VRRP
	if err := forControl.State(&control); err != nil {
		return err
	}
	if err := forVRRP.State(&vrrp); err != nil {
		return err
	}
	for _, t := range vrrp.Speaker.Speaker.Router.Trackers {
		if strings.HasPrefix(string(t.ID), "process:") {
			control.Processes = append(control.Processes, Process{ID: string(t.ID), Up: t.Up})
		}
	}
	completed, err := Write(&control)
	if err != nil {
		return err
	}
	forControl[StateFile].Close()
	forControl[StateFile] = completed
	return nil
}
