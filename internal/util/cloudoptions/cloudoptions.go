// Package cloudoptions validates the options of cloud_address. The parser of the configuration and
// the providers' clients both use it, so `keepmesh check` reports whatever the daemon would refuse.
package cloudoptions

import (
	"errors"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
)

// The built-in providers, by their names in cloud_address.
const (
	AWS     = "aws"
	Hetzner = "hetzner"
)

// known lists the options of each provider. Each takes a value.
var known = map[string][]string{
	AWS:     {"route", "destination", "eip", "credentials", "endpoint", "metadata"},
	Hetzner: {"network", "token", "endpoint", "metadata"},
}

// IsOption reports whether a provider has an option with this name.
func IsOption(provider, name string) bool { return slices.Contains(known[provider], name) }

// GuardVariable names the environment variable that restricts requests to a mock provider.
const GuardVariable = "KEEPMESH_CLOUD_ONLY"

// IsGuarded reports whether GuardVariable is set. A mock provider may use plain HTTP.
func IsGuarded() bool {
	_, isSet := os.LookupEnv(GuardVariable)
	return isSet
}

// Options are the options of a provider. A field is zero if its option is not given.
type Options struct {
	Endpoint   string // base URL of the API, without a final slash
	Metadata   string // base URL of the metadata service, without a final slash
	SecretFile string // credentials (AWS) or token (Hetzner)

	RouteTables  []string       // AWS
	Destinations []netip.Prefix // AWS; only with RouteTables
	ElasticIP    netip.Addr     // AWS
	Network      int64          // Hetzner: the ID of a private network
}

// UnusableError describes options that are well-formed, but with which the provider is not called.
// Unlike other errors of Parse, it leaves the cloud_address in the configuration: the node then
// reports itself as unfit, and does not hold addresses as if no provider had to move them.
type UnusableError struct {
	Problem string
	Remedy  string
}

// Error returns the problem and its remedy.
func (e *UnusableError) Error() string { return e.Problem + "; " + e.Remedy }

// Parse reads the name and value pairs that follow a provider's name. allowHTTP permits an endpoint
// without TLS. No error repeats a word that may be a secret.
//
// Nodes store the texts of syntax errors, as config.Problem.Key, so they must not change.
func Parse(provider string, words []string, allowHTTP bool) (Options, error) {
	var out Options
	var unusable error
	given := map[string]string{}
	for pair := range slices.Chunk(words, 2) {
		name := pair[0]
		if !IsOption(provider, name) {
			return out, errors.New("has an unknown option")
		}
		if len(pair) == 1 {
			return out, errors.New(name + " has no value")
		}
		value := pair[1]
		previous, isRepeated := given[name]
		if isRepeated && previous != value {
			return out, errors.New(name + " is given twice")
		}
		given[name] = value
		if wanted := out.set(name, value); wanted != "" {
			return out, errors.New(name + " needs " + wanted)
		}
		if unusable == nil {
			unusable = checkUsable(name, value, isRepeated, allowHTTP)
		}
	}
	if len(out.Destinations) > 0 && len(out.RouteTables) == 0 {
		return out, errors.New("destination needs route")
	}
	return out, unusable
}

// set stores an option. If the value is malformed, it returns what the option needs.
func (o *Options) set(name, value string) (wanted string) {
	const wantedURL = "a URL, such as https://api.example/v1"
	switch name {
	case "route":
		o.RouteTables = strings.Split(value, ",")
		for _, table := range o.RouteTables {
			if id, ok := strings.CutPrefix(table, "rtb-"); !ok || id == "" {
				return "route table IDs separated by commas, such as rtb-0a1b,rtb-0c2d"
			}
		}
	case "destination":
		return o.setDestinations(value)
	case "eip":
		o.ElasticIP, _ = netip.ParseAddr(value) // invalid after an error
		if !o.ElasticIP.Is4() {
			return "the public IPv4 address of an Elastic IP"
		}
	case "network":
		id, err := strconv.ParseInt(value, 10, 64)
		if err != nil || id <= 0 {
			return "the numeric ID of a private network"
		}
		o.Network = id
	case "endpoint":
		o.Endpoint = strings.TrimSuffix(value, "/")
		if parseURL(value) == nil {
			return wantedURL
		}
	case "metadata":
		o.Metadata = strings.TrimSuffix(value, "/")
		if parseURL(value) == nil {
			return wantedURL
		}
	case "credentials", "token":
		o.SecretFile = value
	}
	return ""
}

func (o *Options) setDestinations(list string) (wanted string) {
	o.Destinations = nil
	for text := range strings.SplitSeq(list, ",") {
		p, err := netip.ParsePrefix(text)
		if err != nil || p != p.Masked() {
			return "prefixes without host bits, separated by commas, such as 0.0.0.0/0"
		}
		if slices.ContainsFunc(o.Destinations, func(other netip.Prefix) bool { return other.Addr() == p.Addr() }) {
			return "prefixes that begin at different addresses"
		}
		o.Destinations = append(o.Destinations, p)
	}
	return ""
}

// parseURL returns nil unless text is an HTTP or HTTPS URL with a host.
func parseURL(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || (u.Scheme != "https" && u.Scheme != "http") {
		return nil
	}
	return u
}

// checkUsable returns an *UnusableError or nil for a well-formed option.
func checkUsable(name, value string, isRepeated, allowHTTP bool) error {
	switch {
	case isRepeated:
		return &UnusableError{name + " is given twice", "remove one"}
	case value == "":
		return &UnusableError{name + " is empty", "give the path of a file"}
	case name != "endpoint" && name != "metadata":
		return nil
	}
	u := parseURL(value)
	if u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return &UnusableError{"the URL must be like https://api.example/v1, without a user, password or query", "fix the option " + name}
	}
	// The metadata services have no TLS, and get no credentials.
	if name == "endpoint" && u.Scheme == "http" && !allowHTTP {
		return &UnusableError{value + " would send credentials unencrypted", "use https://"}
	}
	return nil
}
