package netif

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

// A veth understands ETHTOOL and not MII; every interface has its flags.
func TestCarrierByEachMethod(t *testing.T) {
	twoInterfaces(t)
	k := newKernel(t)
	for _, x := range []struct{ asked, used CarrierMethod }{
		{"", CarrierEthtool}, {CarrierMII, CarrierEthtool}, {CarrierEthtool, CarrierEthtool}, {CarrierIoctl, CarrierIoctl},
	} {
		if up, used, err := k.Carrier("eth1", x.asked); !up || used != x.used || err != nil {
			t.Errorf("method %q: up %t using %q, %v", x.asked, up, used, err)
		}
	}
	ip(t, "link set eth2 down")
	for _, m := range []CarrierMethod{"", CarrierEthtool, CarrierIoctl} {
		if up, _, err := k.Carrier("eth1", m); up || err != nil {
			t.Errorf("without a carrier, method %q: up %t, %v", m, up, err)
		}
	}
	if _, _, err := k.Carrier("nothing", ""); !errors.Is(err, unix.ENODEV) {
		t.Errorf("of an absent interface: %v", err)
	}
}
