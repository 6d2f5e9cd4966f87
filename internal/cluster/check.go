package cluster

import (
	"context"
	"crypto/x509"
	"errors"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/api"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/expiry"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// CheckHere finds what would keep the mesh off if the daemon started on this machine with this
// mesh.conf, and what would expose its keys or its API. None of it stops the daemon itself. Problems
// that package config reports are left out. floating are the virtual addresses that the node may hold.
func CheckHere(m *config.Mesh, floating ...netip.Addr) []config.Problem {
	c := machineCheck{mesh: m, floating: floating}
	if m.ClusterName != "" {
		if err := link.CheckCluster(m.ClusterName); err != nil {
			c.fail("cluster_name", err)
		}
	}
	c.keyFile()
	uuid := c.dataDir()
	c.certificates(uuid)
	c.addresses()
	c.httpTLS()
	const daemon = safepath.UnknownUser // the daemon judges the owners, and status shows the result
	exposures := append(keyExposures(m, daemon), dataDirExposures(m, daemon)...)
	if err := unix.Access(m.DataDir, unix.X_OK); err == nil || errors.Is(err, unix.ENOENT) { // otherwise this user cannot see api_tokens
		exposures = append(exposures, listenerExposures(m, daemon)...)
	}
	for _, x := range exposures {
		c.report(x.keyword, phrase.Either(x.isMinor, config.Note, config.Warning), x.problem, x.remedy)
	}
	return c.problems
}

type machineCheck struct {
	mesh     *config.Mesh
	floating []netip.Addr
	problems []config.Problem
}

func (c *machineCheck) report(keyword string, severity config.Severity, message, hint string) {
	pos, ok := c.mesh.At(keyword)
	if !ok {
		pos = c.mesh.Pos
	}
	c.problems = append(c.problems, config.Problem{Pos: pos, Severity: severity, Path: "mesh", Keyword: keyword, Message: message, Hint: hint})
}

// fail reports an error of the code that starts the mesh. The problem already names the keyword, so
// a leading one is dropped from the message.
func (c *machineCheck) fail(keyword string, err error) {
	hint := ""
	if setup, ok := errors.AsType[*link.SetupError](err); ok {
		err, hint = setup.Err, setup.Remedy
	}
	c.report(keyword, config.Error, strings.TrimPrefix(err.Error(), keyword+" "), hint)
}

// readable reports whether a file can be opened. If a user other than root lacks permission, that
// is only a warning, since the daemon may have it.
func (c *machineCheck) readable(keyword, path, remedy string) bool {
	f, err := os.Open(path)
	switch {
	case err == nil:
		f.Close()
		return true
	case errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0:
		c.report(keyword, config.Warning, path+" cannot be read by this user and is not checked", "run the check as root, or as the daemon's user")
	case errors.Is(err, fs.ErrNotExist):
		c.report(keyword, config.Error, path+" does not exist", remedy)
	default:
		c.report(keyword, config.Error, err.Error(), remedy)
	}
	return false
}

func (c *machineCheck) keyFile() {
	path := c.mesh.EncryptKeyFile
	const remedy = "copy it from another member; for a new cluster, create one with `keepmesh cluster keys generate`"
	if path == "" {
		if c.mesh.TLS.CA != "" && !c.mesh.Has("encrypt_key_file") {
			c.report("encrypt_key_file", config.Error, "is missing; the cluster needs the key in addition to the certificates", remedy)
		}
		return
	}
	if !c.readable("encrypt_key_file", path, remedy) {
		return
	}
	if _, _, err := link.ReadKeyFile(path); err != nil {
		c.fail("encrypt_key_file", err)
	}
}

func (c *machineCheck) httpTLS() {
	f := c.mesh.HTTPTLS
	for _, path := range []string{f.Cert, f.Key, f.ClientCA} {
		if path != "" && !c.readable("http_tls", path, "give a PEM file") {
			return
		}
	}
	if f.Cert == "" || f.Key == "" {
		return
	}
	_, watched, err := api.LoadTLS(f, os.ReadFile)
	if err != nil {
		c.report("http_tls", config.Error, err.Error(), "fix the files, or the page and the API are not served")
	}
	c.expiry("http_tls", "http_tls", watched)
}

// dataDir checks data_dir and returns this node's UUID, or "" if it has none yet.
func (c *machineCheck) dataDir() string {
	dir := c.mesh.DataDir
	// The daemon creates missing directories, so check the deepest one that exists.
	existing := dir
	info, err := os.Stat(existing)
	for errors.Is(err, fs.ErrNotExist) && existing != "/" {
		existing = filepath.Dir(existing)
		info, err = os.Stat(existing)
	}
	if err == nil && info.IsDir() {
		// Permissions say nothing on a read-only or virtual file system, so try it.
		var probe string
		if probe, err = os.MkdirTemp(existing, ".keepmesh-check-"); err == nil {
			err = os.Remove(probe)
		}
	} else if err == nil {
		err = unix.ENOTDIR
	}
	if err != nil {
		severity := config.Error
		if os.Geteuid() != 0 && errors.Is(err, fs.ErrPermission) {
			severity = config.Warning // the daemon may be root
		}
		if at, ok := errors.AsType[*fs.PathError](err); ok {
			err = at.Err
		}
		c.report("data_dir", severity, existing+" cannot be written: "+err.Error(), "choose a directory that the daemon can write to")
		return ""
	}
	uuid, err := link.KnownUUID(dir)
	if err != nil {
		c.fail("data_dir", err)
	}
	return uuid
}

func (c *machineCheck) certificates(uuid string) {
	t := c.mesh.TLS
	if t.CA == "" || t.Cert == "" || t.Key == "" {
		return
	}
	ca := c.readable("ca", t.CA, "give the PEM file of the CA that signs every node's certificate")
	cert := c.readable("cert", t.Cert, "give the PEM file of this node's certificate")
	key := c.readable("key", t.Key, "give the PEM file of this node's key")
	if !ca || !cert || !key {
		return
	}
	if _, err := (&link.TLSFiles{CA: t.CA, Cert: t.Cert, Key: t.Key}).Check(c.mesh.ClusterName, uuid); err != nil {
		c.fail("tls", err)
		return
	}
	chain := expiry.Chain(slices.Concat(certificatesIn(t.Cert), certificatesIn(t.CA)))
	own := min(len(chain), 1)
	c.expiry("cert", "this node", chain[:own])
	c.expiry("ca", "tls { }", chain[own:])
}

// certificatesIn reads a PEM file that has just been validated.
func certificatesIn(path string) []*x509.Certificate {
	text, _ := os.ReadFile(path)
	return expiry.Parse(text)
}

func (c *machineCheck) expiry(keyword, owner string, list []expiry.Watch) {
	for _, w := range expiry.Warnings(list, owner, time.Now()) {
		c.report(keyword, config.Warning, w.Text, "renew it")
	}
}

func (c *machineCheck) addresses() {
	list, err := net.InterfaceAddrs()
	if err != nil {
		return
	}
	have := xslices.Map(lan.Prefixes(list), netip.Prefix.Addr)
	for _, a := range c.mesh.Bind {
		if !slices.Contains(have, a) {
			c.report("bind", config.Warning, "no interface has "+a.String()+", so clustering is off until one has it", "give an address of this host")
		}
	}
	if at := c.mesh.MetricsListen.Addr(); at.IsValid() && !at.IsUnspecified() && !at.IsLoopback() && !slices.Contains(slices.Concat(have, c.floating), at) {
		c.report("metrics_listen", config.Warning, "no interface has "+at.String()+", so the metrics cannot be scraped", "use 0.0.0.0:7981, which works on every host")
	}
	bind, err := newBinding(context.Background(), c.mesh, nil)
	if err != nil {
		c.report("bind", config.Warning, err.Error(), "clustering is off until an address matches")
	}
	for _, p := range c.mesh.Probes {
		at := p.Listen.Addr()
		if !at.IsUnspecified() && !slices.Contains(have, at) && !slices.Contains(p.Of, at.String()) {
			c.report("probe_listen", config.Warning, "no interface has "+at.String()+", so no load balancer can reach the port", "give an address of this host, or 0.0.0.0 for all")
		}
		for _, first := range firstAddresses(bind.addrs) {
			if slices.Contains(p.Of, first.String()) {
				c.report("probe_listen", config.Error, first.String()+" is the first address of this host, which would be unreachable without it", "give an address that is not a node's own")
			}
		}
	}
}

// firstAddresses returns the first address of each family on every interface that has one of the
// given addresses.
func firstAddresses(among []netip.Addr) (out []netip.Addr) {
	byIndex, _ := lan.AddressesByIndex() // the caller has just listed the addresses
	for _, index := range slices.Sorted(maps.Keys(byIndex)) {
		var all []netip.Addr
		for _, p := range byIndex[index] {
			if !p.Addr().IsLinkLocalUnicast() {
				all = append(all, p.Addr())
			}
		}
		if slices.ContainsFunc(all, func(a netip.Addr) bool { return slices.Contains(among, a) }) {
			for _, four := range []bool{true, false} {
				if at := slices.IndexFunc(all, func(a netip.Addr) bool { return a.Is4() == four }); at >= 0 {
					out = append(out, all[at])
				}
			}
		}
	}
	return out
}
