package track

import (
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestDNSCheckGetsItsQuery(t *testing.T) {
	if got := endpointConfig(&config.URLCheck{URL: "dns://127.0.0.1/a.test?type=AAAA"}); got.DNSName != "a.test" || got.DNSType != 28 {
		t.Errorf("got %+v, want a.test and type 28", got)
	}
}
