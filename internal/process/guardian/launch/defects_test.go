package launch

import (
	"fmt"
	"strings"
	"testing"
)

// As under keepalived, an address of the other family is ignored and changes no priority.
func TestAddressOfTheOtherFamilyKeepsThePriority(t *testing.T) {
	text := strings.Replace(fmt.Sprintf(instance, "priority 150"), "10.0.0.100", "10.0.0.100\n fd00::100", 1)
	v, err := loaderFor(t, "global_defs {\n dynamic_interfaces\n}\n"+text, "").load(nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := v.VRRP.Router.Instances[0].Priority; got != 150 {
		t.Errorf("priority %d, want 150", got)
	}
	if d := v.Control.Defects; len(d) != 1 || !strings.Contains(d[0].Text, "k.conf:11:") {
		t.Errorf("defects %+v, want the line of the address", d)
	}
}

func TestInstanceWithOnlyAddressesOfTheOtherFamilyIsInFault(t *testing.T) {
	text := fmt.Sprintf(instance, "unicast_src_ip fd00::1\n unicast_peer {\n fd00::2\n }")
	v, err := loaderFor(t, "global_defs {\n dynamic_interfaces\n}\n"+text, "").load(nil)
	if err != nil {
		t.Fatal(err)
	}
	if v.VRRP.Instances[0].Fault == "" {
		t.Error("the instance runs without an address")
	}
}

func TestErrorsInADisabledSubsystemAreNoDefects(t *testing.T) {
	text := fmt.Sprintf(instance, "prioritty 150") + fmt.Sprintf(service, " real_server 10.9.0.1 80 {\n wieght 1\n }\n")
	for _, noVRRP := range []bool{false, true} {
		l := loaderFor(t, text, "")
		l.opt.NoVRRP, l.opt.NoLVS = noVRRP, !noVRRP
		v, err := l.load(nil)
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(v.Control.Defects)
		if strings.Contains(got, "prioritty") == noVRRP || strings.Contains(got, "wieght") != noVRRP {
			t.Errorf("without VRRP %t: %s", noVRRP, got)
		}
	}
}
