package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// pflag 1.1.0 prints "[=true|false]" after each switch, although `keepmesh keepalived` refuses such values.
func TestHelpOffersNoValueForASwitch(t *testing.T) {
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		cmd.InitDefaultHelpFlag()
		if usage := cmd.UsageString(); !strings.Contains(usage, "--help ") || strings.Contains(usage, "true|false") {
			t.Errorf("the help of %s is:\n%s", cmd.CommandPath(), usage)
		}
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check(rootCommand())
}
