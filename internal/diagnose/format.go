package diagnose

import (
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// valuesByNode formats "1s on lb1 and 2s on lb2".
func valuesByNode(by map[string][]string) string {
	var parts []string
	for value, nodes := range by {
		parts = append(parts, value+" on "+phrase.Listed(nodes))
	}
	slices.Sort(parts)
	return strings.Join(parts, " and ")
}
