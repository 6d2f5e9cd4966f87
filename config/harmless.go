package config

import "strings"

// This file lists the errors that many guides have and that change nothing. They are warnings, so they
// refuse no push and demote no node. keepalived reports them, so they still fail `keepalived -t`.

// harmlessKeywords are the unknown keywords that are only warnings.
var harmlessKeywords = map[string]struct {
	sections string // the suffix of the sections in which that applies; empty for all
	hint     string
}{
	"nb_get_retry": {"_CHECK", "write retry instead"},
	"nat_mask":     {"", "it has no effect; remove the line"},
	"net_mask":     {"", "it has no effect; remove the line"},
	"lvs_id":       {"", "write router_id in global_defs instead"},
}

// harmlessKeyword reports whether an unknown keyword is only a warning in a section, and returns its hint.
func harmlessKeyword(section, word string) (hint string, isHarmless bool) {
	k, isListed := harmlessKeywords[word]
	return k.hint, isListed && strings.HasSuffix(section, k.sections)
}

// meansBackup reports whether an unknown state was meant as BACKUP, which replaces every unknown one.
func meansBackup(state string) bool { return strings.EqualFold(state, "SLAVE") }

// beginsRemark reports whether an unknown word on an address line was meant to start a comment. It starts
// none, so options after it still apply.
func beginsRemark(word string) bool { return strings.HasPrefix(word, "//") }
