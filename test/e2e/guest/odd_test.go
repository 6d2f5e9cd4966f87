package guest

import (
	"os"
	"testing"
)

// Configurations with common errors also give the same table.
func TestOddServicesReachTheKernel(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	h := f.directorOnly()
	conf, err := os.ReadFile("testdata/odd.conf")
	if err != nil {
		t.Fatal(err)
	}
	f.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, h, string(conf))
		f.settles(h, tape, 30)
		*tape = append(*tape, f.run(h, "ipvsadm", "-Ln", "--thresholds"))
		f.stop(proc)
		f.table(h, tape, "")
	})
}
