package outbound

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/util/cloudoptions"
)

// GuardVariable names an environment variable for tests and trials. It is a comma-separated list of
// the addresses and networks that requests may go to, besides loopback. Any other destination is
// refused before anything is sent, even to a name server. If it is unset, only tests are
// restricted.
const GuardVariable = cloudoptions.GuardVariable

// dialer connects to host:port, as net.Dialer does.
type dialer func(ctx context.Context, network, address string) (net.Conn, error)

// guarded checks each destination against GuardVariable before it calls dial.
func guarded(dial dialer) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if err := guard(address); err != nil {
			return nil, err
		}
		return dial(ctx, network, address)
	}
}

// guard returns an error if GuardVariable forbids the destination host:port.
func guard(address string) error {
	only, on := os.LookupEnv(GuardVariable)
	// Also guard a test that is run by hand, without the CI environment.
	if on || testing.Testing() {
		return permit(only, address)
	}
	return nil
}

// Forbidden is the error for a destination that GuardVariable does not allow.
type Forbidden struct{ Address, Why string }

// Error names the address and the rule that forbids it.
func (f *Forbidden) Error() string {
	return fmt.Sprintf("no connection to %s: %s %s", f.Address, GuardVariable, f.Why)
}

// permit returns an error unless host:port is loopback or in the list.
func permit(only, address string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return &Forbidden{address, "permits only an address with a port"}
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return &Forbidden{address, "permits no host names, because resolving one is also a request"}
	}
	ip = ip.Unmap().WithZone("")
	permitted := ip.IsLoopback()
	for word := range strings.SplitSeq(only, ",") {
		if word = strings.TrimSpace(word); word == "" {
			continue
		}
		network, err := netip.ParsePrefix(word)
		if err != nil {
			one, err := netip.ParseAddr(word)
			if err != nil {
				return &Forbidden{address, fmt.Sprintf("has %q, which is neither an address nor a network", word)}
			}
			network = netip.PrefixFrom(one, one.BitLen())
		}
		permitted = permitted || network.Contains(ip)
	}
	if !permitted {
		return &Forbidden{address, "does not list it"}
	}
	return nil
}
