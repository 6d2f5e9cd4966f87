package main

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/keepmesh/keepmesh/daemon/client"
)

// The variables that stand in for --url, --token-file and --ca-file.
const (
	urlVariable    = "KEEPMESH_URL"
	tokenVariable  = "KEEPMESH_TOKEN"
	caFileVariable = "KEEPMESH_CA_FILE"
)

type remoteFlag struct{ name, usage string }

var remoteFlags = []remoteFlag{
	{"url", "contact the node at this `URL` of http_listen, such as https://10.0.0.11:7980 (or set " + urlVariable + ")"},
	{"token-file", "with --url, read the API token from this `FILE` (or set " + tokenVariable + " to the token)"},
	{"ca-file", "with --url, trust the certificates in this `FILE` instead of the system's (or set " + caFileVariable + ")"},
}

// urlUse says what a command does if it is given a URL.
type urlUse int

const (
	refusesURL urlUse = iota // it would act on the contacted node, or on this host, as if they were one
	ignoresURL               // it needs no daemon, or belongs to this host's service
	takesURL
	takesURLWithNode // the default would be the contacted node
	takesURLWithFile // the default would be the contacted node's path on this host
)

// urlUses classifies the commands by their path. One that is missing here refuses a URL.
var urlUses = map[urlUse][]string{
	takesURL: {
		"status", "explain", "events", "moves", "lvs", "lvs drain", "lvs undrain", "failover", "rebalance",
		"cluster members", "cluster get", "cluster put", "cluster delete",
		"config history", "config pending", "config confirm", "config abort", "config rollback", "config edit", "config diff", "config show",
	},
	takesURLWithNode: {"maintenance", "maintenance on", "maintenance off"},
	takesURLWithFile: {"config push", "config plan"},
	ignoresURL: {
		"check", "version", "man", "demo", "run", "keepalived", "genhash", "purge", "ifdown", "config fmt", "config keywords",
		"cluster keys generate", "cluster setup-witness",
		"", "cluster", "cluster keys", "config", // these only print their help
	},
}

func pathOf(cmd *cobra.Command) string {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	return path
}

func urlUseOf(cmd *cobra.Command) urlUse {
	path := pathOf(cmd)
	top, _, _ := strings.Cut(path, " ")
	if isOfCobra := top == "help" || top == "completion" || top == cobra.ShellCompRequestCmd; isOfCobra {
		return ignoresURL
	}
	for use, paths := range urlUses {
		if slices.Contains(paths, path) {
			return use
		}
	}
	return refusesURL
}

// addRemoteFlags adds the flags to a tree of commands. Those that refuse them get them hidden, to say why.
func addRemoteFlags(cmd *cobra.Command) {
	if use := urlUseOf(cmd); use != ignoresURL {
		for _, f := range remoteFlags {
			cmd.Flags().String(f.name, "", f.usage)
			cmd.Flags().Lookup(f.name).Hidden = use == refusesURL
		}
	}
	for _, sub := range cmd.Commands() {
		addRemoteFlags(sub)
	}
}

// worksOffline reports whether the arguments keep a command that refuses a URL from contacting any daemon.
func worksOffline(cmd *cobra.Command, args []string) bool {
	switch pathOf(cmd) {
	case "simulate":
		return cmd.Flags().Changed("node") || cmd.Flags().Changed("file")
	case "preflight":
		return len(args) > 0
	}
	return false
}

// remoteClients has the *client.Client of each command that uses a URL. A token file may be a pipe, so it is
// read only once.
var remoteClients sync.Map

func isRemote(cmd *cobra.Command) bool {
	_, exists := remoteClients.Load(cmd)
	return exists
}

// plainClient returns the client for the command's URL, or else for its run directory.
func plainClient(cmd *cobra.Command) *client.Client {
	if c, exists := remoteClients.Load(cmd); exists {
		return c.(*client.Client)
	}
	return client.New(runDir(cmd))
}

// selectRemote runs before every command. It prepares the client for a URL, or fails if the command cannot use it.
func selectRemote(cmd *cobra.Command, args []string) error {
	url, origin, err := urlOf(cmd, args)
	if err != nil || url == "" {
		return err
	}
	switch use := urlUseOf(cmd); {
	case use == refusesURL:
		return fmt.Errorf("`%s` does not work with %s, because it concerns the host on which it runs; run it on that node without %[2]s", cmd.CommandPath(), origin)
	case use == takesURLWithNode && (len(args) == 0 || args[0] == ""):
		return fmt.Errorf("with %s there is no default node; name one, as in `%s lb2`", origin, cmd.CommandPath())
	case use == takesURLWithFile && len(args) == 0:
		return fmt.Errorf("with %s there is no default file; name one, as in `%s keepalived.conf`", origin, cmd.CommandPath())
	}
	return connect(cmd, url, origin)
}

// urlOf returns the URL for a command, and the flag or variable that has it. The URL is empty for the local daemon.
func urlOf(cmd *cobra.Command, args []string) (url, origin string, err error) {
	flags := cmd.Flags()
	if urlUseOf(cmd) == ignoresURL {
		return "", "", nil
	}
	for _, f := range remoteFlags {
		value, _ := flags.GetString(f.name)
		if flags.Changed(f.name) && value == "" {
			return "", "", fmt.Errorf("--%s is empty; give it a value, or omit it", f.name)
		}
		if flags.Changed(f.name) && flags.Changed("run-dir") {
			return "", "", fmt.Errorf("--%s is for another host's daemon, and --run-dir for a local one; use only one of them", f.name)
		}
	}
	if flags.Changed("url") {
		url, _ = flags.GetString("url")
		return url, "--url", nil
	}
	if !flags.Changed("run-dir") && !worksOffline(cmd, args) {
		var isSet bool
		url, isSet = os.LookupEnv(urlVariable)
		if isSet && url == "" && os.Getenv(tokenVariable) != "" { // the runner may be a node of another cluster
			return "", "", fmt.Errorf("%s is set, but %s is empty; give it a value, or unset both", tokenVariable, urlVariable)
		}
	}
	if url == "" && (flags.Changed("token-file") || flags.Changed("ca-file")) {
		return "", "", errors.New("--token-file and --ca-file need a URL; add --url, or set " + urlVariable)
	}
	return url, urlVariable, nil
}

func connect(cmd *cobra.Command, url, origin string) (err error) {
	r := client.Remote{URL: url, Token: strings.TrimSpace(os.Getenv(tokenVariable))}
	if file, _ := cmd.Flags().GetString("token-file"); file != "" {
		if r.Token, err = readTokenFile(file); err != nil {
			return err
		}
	}
	caFile, _ := cmd.Flags().GetString("ca-file")
	if file := cmp.Or(caFile, os.Getenv(caFileVariable)); file != "" {
		if r.RootCAs, err = readCAs(file); err != nil {
			return err
		}
	}
	c, err := client.NewRemote(r)
	if err != nil {
		return fmt.Errorf("cannot use %s, because %w", origin, err)
	}
	remoteClients.Store(cmd, c)
	return nil
}

func readTokenFile(file string) (string, error) {
	text, err := readSmallFile(file)
	if err != nil {
		return "", fmt.Errorf("cannot read the token file: %w", err)
	}
	token := strings.TrimSpace(strings.TrimPrefix(string(text), "\ufeff"))
	if token == "" {
		return "", fmt.Errorf("the token file %s is empty; put a token from the node's api_tokens into it", file)
	}
	return token, nil
}

func readCAs(file string) (*x509.CertPool, error) {
	text, err := readSmallFile(file)
	if err != nil {
		return nil, fmt.Errorf("cannot read the CA file: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("the CA file %s has no certificate; it must be in PEM format", file)
	}
	return pool, nil
}

// maxSmallFile is ample for a system's bundle of certificates.
const maxSmallFile = 4 << 20

func readSmallFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxSmallFile+1))
	if len(text) > maxSmallFile {
		return nil, fmt.Errorf("%s has more than %d MiB", name, maxSmallFile>>20)
	}
	return text, err
}

// withRemoteRemedy is withRemedy for an error that has a client.RemoteError.
func withRemoteRemedy(err error) error {
	_, isUnknownCA := errors.AsType[x509.UnknownAuthorityError](err)
	switch {
	case isUnknownCA:
		return fmt.Errorf("%w; name the CA's certificate with --ca-file or %s", err, caFileVariable)
	case errors.Is(err, client.ErrToken):
		return fmt.Errorf("%w; pass one of that node's api_tokens with --token-file or %s", err, tokenVariable)
	case errors.Is(err, client.ErrNoDaemon):
		return fmt.Errorf("%w; check http_listen in that node's mesh.conf, or use the URL of another node", err)
	}
	return err
}
