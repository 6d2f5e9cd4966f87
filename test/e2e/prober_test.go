package e2e

import "github.com/keepmesh/keepmesh/lab"

// prober starts a measurement of the fleet's address from the client.
func (f *fleet) prober() *lab.Prober {
	f.t.Helper()
	return f.proberOf(fleetVIP)
}

// proberOf is prober for any address.
func (f *fleet) proberOf(vip string) *lab.Prober {
	f.t.Helper()
	// Resolve the address first. The kernel retries ARP only after a second, so a lost request would
	// look like an outage.
	f.code(f.hostNamed("client"), "ping", "-n", "-c1", "-W2", vip)
	return f.probe(lab.ProbeOptions{Client: f.hostNamed("client"), VIP: vipOf(vip)})
}

// probe starts a prober. It runs at real-time priority, and so would starve the labs of a busy machine.
func (w *world) probe(opts lab.ProbeOptions) *lab.Prober {
	w.t.Helper()
	needsIdleMachine(w.t)
	p, err := w.Probe(w.t.Context(), opts)
	if err != nil {
		w.t.Fatal(err)
	}
	return p
}
