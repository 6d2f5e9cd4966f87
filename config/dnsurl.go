package config

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/urlscheme"
)

// dnsTypeNumbers are the record types that a check can query, with their numbers (IANA).
var dnsTypeNumbers = map[string]uint16{
	"A": 1, "NS": 2, "CNAME": 5, "SOA": 6, "PTR": 12, "MX": 15, "TXT": 16, "AAAA": 28, "SRV": 33, "RRSIG": 46, "DNSKEY": 48,
}

// TypeNumber returns the number of the record type, or 0 if the type is unknown.
func (c DNSCheck) TypeNumber() uint16 { return dnsTypeNumbers[c.Type] }

// DNSQuery returns the query of a dns:// URL, or false for another URL.
func (c *URLCheck) DNSQuery() (DNSCheck, bool) {
	u, err := url.Parse(c.URL)
	if err != nil || urlscheme.Of(c.URL).Protocol != urlscheme.DNS {
		return DNSCheck{}, false
	}
	return dnsQueryOf(u), true
}

// dnsQueryOf does not validate the query. Its Type is empty if the URL has another option than type.
func dnsQueryOf(u *url.URL) DNSCheck {
	query := DNSCheck{Name: strings.TrimPrefix(u.Path, "/")}
	if u.RawQuery == "" {
		query.Type = "A"
	} else if name, isType := strings.CutPrefix(strings.ToUpper(u.RawQuery), "TYPE="); isType && !strings.ContainsAny(name, "&;") {
		query.Type = name
	}
	return query
}

// dnsURLProblem is urlProblem for the name and the type in a dns:// URL.
func dnsURLProblem(u *url.URL) (message, hint string) {
	switch query := dnsQueryOf(u); {
	case query.Name == "":
		return "has no name to query", "write dns://SERVER/NAME, or dns://SERVER/. for the root"
	case !isDNSName(query.Name):
		return "has an invalid name to query", "use labels of 1 to 63 letters, digits, - or _, and at most 253 characters in all"
	case query.Type == "":
		return "has an invalid option", "the only option is ?type=TYPE"
	case query.TypeNumber() == 0:
		return "has an unknown record type", "one of " + strings.Join(slices.Sorted(maps.Keys(dnsTypeNumbers)), ", ")
	}
	return "", ""
}

func isDNSName(name string) bool {
	const maxName, maxLabel = 253, 63
	if name == "." {
		return true
	}
	name = strings.TrimSuffix(name, ".")
	return len(name) <= maxName && !slices.ContainsFunc(strings.Split(name, "."), func(label string) bool {
		return label == "" || len(label) > maxLabel || strings.Trim(label, alphanumeric+"-_") != ""
	})
}
