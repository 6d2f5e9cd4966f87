package netif

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestCauseOfAGateThatIsRefused(t *testing.T) {
	refused := fmt.Errorf("map create: %w (MEMLOCK may be too low, consider rlimit.RemoveMemlock)", unix.EPERM)
	for _, c := range []struct {
		err    error
		rights rights
		says   string
		cure   string
	}{
		{refused, rights{filtered: true}, "no CAP_BPF", "--cap-add BPF"},
		{refused, rights{capable: true, filtered: true}, "seccomp profile", "--security-opt seccomp=unconfined"},
		{refused, rights{capable: true, filtered: true, namespaced: true}, "user namespace", ""},
		{unix.EACCES, rights{capable: true, selinuxType: "container_t"}, "SELinux denies BPF to the type container_t", "label=disable"},
		{unix.EACCES, rights{capable: true}, "permission denied", ""},
		{unix.EINVAL, rights{filtered: true}, "invalid argument", ""},
	} {
		err := refusedFor(c.err, c.rights)
		var r *GateRefused
		if !strings.Contains(err.Error(), c.says) || strings.Contains(err.Error(), "MEMLOCK") || errors.As(err, &r) != (c.cure != "") {
			t.Errorf("%+v: %v", c.rights, err)
		}
		if r != nil && !strings.Contains(r.Cure, c.cure) {
			t.Errorf("%+v has the remedy: %s", c.rights, r.Cure)
		}
	}
}
