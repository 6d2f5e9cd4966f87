package facts

import (
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
)

// How many bytes of a file package config reads at most.
const (
	maxScriptHead = 64 << 10
	maxNameFile   = 1 << 20
)

// Machine is config.Machine with every result recorded, except for iproute2's names; see Names. It
// resolves no host names, because a slow name server must not delay an address.
func (s *Set) Machine() config.Options {
	host := config.Machine()
	return config.Options{
		Dir:        host.Dir,
		CPUs:       Value(s, "cpus", "", func() int { return host.CPUs }),
		Interfaces: func() ([]string, error) { return Get(s, "interfaces", "", host.Interfaces) },
		LinkKind:   bySubject(s, "link_kind", host.LinkKind),
		Own:        func() []config.HostAddress { return Value(s, "own_addresses", "", host.Own) },
		MTU:        bySubject(s, "mtu", host.MTU),
		Scripts:    recordedFS{s, host.Scripts, maxScriptHead},
		Addresses: func(subnet netip.Prefix) []config.HostAddress {
			return Value(s, "addresses", subnet.String(), func() []config.HostAddress { return host.Addresses(subnet) })
		},
		User: func(user, group string) error {
			_, err := Get(s, "user", user+":"+group, func() (struct{}, error) { return struct{}{}, host.User(user, group) })
			return err
		},
	}
}

// ForgetInterfaces removes the facts about interfaces and their addresses, so that a Set reads them again.
func (r Record) ForgetInterfaces() {
	maps.DeleteFunc(r, func(key string, _ Fact) bool {
		kind, _, _ := strings.Cut(key, " ")
		return slices.Contains([]string{"interfaces", "link_kind", "own_addresses", "mtu", "addresses"}, kind)
	})
}

// Names returns the file system for config.Options.Names. Give it a Set of its own, which both the
// guardian and the control process can parse with.
func (s *Set) Names() fs.FS { return recordedFS{s, os.DirFS("/"), maxNameFile} }

func bySubject[T any](s *Set, kind string, read func(string) T) func(string) T {
	return func(subject string) T { return Value(s, kind, subject, func() T { return read(subject) }) }
}
