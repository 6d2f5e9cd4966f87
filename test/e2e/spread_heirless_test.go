package e2e

import "testing"

// Some units have no healthy heir, and their holders cannot name one.
func TestPoolLeavesFailedHoldersWhileTheMeshIsCut(t *testing.T) {
	t.Parallel()
	conf := edit(t, poolConf(t, "spread", "preempt_delay 2"), "fall 2", "fall 1\n    weight -20")
	f := startPoolFleet(newFleet(t, fleetOptions{unfenced: true, conf: func(int, string) string { return conf }}))
	f.even()
	f.cutMesh()
	f.web[f.node(1)].Close()
	f.web[f.node(2)].Close()
	f.loads(0, 0, poolUnits)
}
