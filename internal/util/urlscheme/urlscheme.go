// Package urlscheme lists the schemes of the keyword url, for the parser, the checks and the export
// to keepalived.
package urlscheme

import "strings"

// Protocol is what a check speaks. The zero value belongs to no scheme.
type Protocol int

// The protocols.
const (
	HTTP Protocol = iota + 1
	TCP
	DNS
)

// Scheme describes the URLs that begin with its name.
type Scheme struct {
	Name        string
	Protocol    Protocol
	HasTLS      bool
	DefaultPort string   // empty if the URL must have one
	Form        string   // the syntax, for messages
	Programs    []string // what the script for keepalived runs
}

// All has every scheme. Callers must not modify it.
var All = []Scheme{
	{Name: "http", Protocol: HTTP, DefaultPort: "80", Form: "http://HOST:PORT/PATH", Programs: []string{"bash", "curl"}},
	{Name: "https", Protocol: HTTP, HasTLS: true, DefaultPort: "443", Form: "https://HOST:PORT/PATH", Programs: []string{"bash", "curl"}},
	{Name: "tcp", Protocol: TCP, Form: "tcp://HOST:PORT", Programs: []string{"bash"}},
	{Name: "dns", Protocol: DNS, DefaultPort: "53", Form: "dns://SERVER/NAME", Programs: []string{"bash", "dig"}},
}

// Of returns the scheme of a URL, or the zero Scheme if it is unknown.
func Of(url string) Scheme {
	for _, s := range All {
		if strings.HasPrefix(strings.ToLower(url), s.Name+":") {
			return s
		}
	}
	return Scheme{}
}
