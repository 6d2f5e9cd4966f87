package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// complete returns a shell completion that offers names from the daemon's status.
func complete(names func(s *status.Status, args []string) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		url, origin, err := urlOf(cmd, args)
		if err == nil && url != "" {
			err = connect(cmd, url, origin)
		}
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), requestTimeout)
		defer cancel()
		s, _ := daemon(cmd).Status(ctx) // without a daemon there is nothing to offer
		return names(&s, args), cobra.ShellCompDirectiveNoFileComp
	}
}

var completeInstances = complete(func(s *status.Status, args []string) (out []string) {
	if len(args) > 0 {
		return nil
	}
	for _, i := range s.Instances {
		out = append(out, i.Name)
		for _, a := range i.Addresses() {
			address, _, _ := strings.Cut(a, "/")
			out = append(out, address)
		}
	}
	for _, g := range s.Groups {
		out = append(out, g.Name)
	}
	return out
})

var completeNodes = complete(func(s *status.Status, _ []string) []string { return memberNames(s.Members) })

// completeMembers also offers the members that gossip has forgotten.
var completeMembers = complete(func(s *status.Status, args []string) []string {
	if len(args) > 0 {
		return nil
	}
	return memberNames(s.AllMembers())
})

var completeRealServers = complete(func(s *status.Status, args []string) (out []string) {
	if len(args) > 0 {
		return nil
	}
	for n := range s.VirtualServers {
		for k := range s.VirtualServers[n].RealServers {
			out = append(out, s.VirtualServers[n].RealServers[k].Address)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
})
