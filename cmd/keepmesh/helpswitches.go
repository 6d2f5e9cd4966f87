package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// plainSwitch hides a value's IsBoolFlag method, for which pflag prints "[=true|false]" in the help.
type plainSwitch struct{ pflag.Value }

// withPlainSwitches changes a set so that its help offers no value for a switch, and returns it.
func withPlainSwitches(set *pflag.FlagSet) *pflag.FlagSet {
	set.VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() == "bool" {
			f.Value = plainSwitch{f.Value}
		}
	})
	return set
}

// usePlainSwitches applies withPlainSwitches whenever the usage of a command is printed.
func usePlainSwitches(root *cobra.Command) {
	printUsage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		withPlainSwitches(cmd.LocalFlags())
		withPlainSwitches(cmd.InheritedFlags())
		return printUsage(cmd)
	})
}
