package main

import "testing"

// Only the command named on the command line is constructed, so each name must map to the right
// one.
func TestCommandsAreConstructedByName(t *testing.T) {
	all := rootCommand()
	for name := range commands {
		one := rootFor([]string{name})
		c, _, err := one.Find([]string{name})
		if err != nil || c.Name() != name || name != "man" && len(one.Commands()) != 1 {
			t.Errorf("%s finds %s among %d, %v", name, c.Name(), len(one.Commands()), err)
		}
	}
	for _, args := range [][]string{nil, {"--help"}, {"help", "run"}, {"statsu"}, {"__complete", "st"}} {
		if n := len(rootFor(args).Commands()); n != len(all.Commands()) {
			t.Errorf("%q knows %d of %d commands", args, n, len(all.Commands()))
		}
	}
}
