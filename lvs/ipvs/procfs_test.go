package ipvs

import (
	"maps"
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lvs"
)

func TestOnlyOpenFlowsAreCounted(t *testing.T) {
	const table = `Pro FromIP   FPrt ToIP     TPrt DestIP   DPrt State       Expires PEName PEData
TCP 0A010064 9C40 0A01000A 0050 0A02000B 1F90 ESTABLISHED     899
TCP 0A010064 9C41 0A01000A 0050 0A02000B 1F90 ESTABLISHED     899
TCP 0A010064 9C42 0A01000A 0050 0A02000B 1F90 FIN_WAIT        110
UDP 0A010064 0000 0A01000A 0035 0A02000B 0035 UDP             300
IP  0A010064 0000 00000007 0000 0A02000B 0000 ASSURED         300
UDP fd00:0000:0000:0000:0000:0000:0000:0064 9C40 fd00:0000:0000:0000:0000:0000:0000:000a 0035 0A02000B 0035 UDP             299
`
	at := netip.MustParseAddrPort
	want := map[Flow]uint32{
		{lvs.TCP, at("10.1.0.10:80"), at("10.2.0.11:8080")}: 2,
		{lvs.UDP, at("[fd00::a]:53"), at("10.2.0.11:53")}:   1,
	}
	if got, err := countFlows(t.Context(), strings.NewReader(table)); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

func TestSysctlNameOfAVLAN(t *testing.T) {
	if got := Sysctl("ipv4/conf/eth0.7/forwarding").String(); got != "net.ipv4.conf.eth0/7.forwarding" {
		t.Error(got)
	}
}
