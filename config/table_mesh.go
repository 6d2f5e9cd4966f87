package config

func meshKeywords() []Keyword {
	return []Keyword{
		{Section: "root", Name: "mesh", sub: "mesh", set: beginMesh, Doc: &Doc{
			Meaning: "The only top-level block. It contains all the keywords below.",
			Values:  "once; `cluster_name`, `bind` and `encrypt_key_file` are required in it",
			Default: "without a mesh.conf the node is a plain VRRP router",
			Example: `mesh {
    cluster_name     edge
    node_name        lb1
    bind             10.0.0.11
    join             { 10.0.0.11 10.0.0.12 10.0.0.13 }
    bootstrap_expect 3
    encrypt_key_file /etc/keepmesh/gossip.key
}`,
		}},
		{Section: "mesh", Name: "cluster_name", Args: "NAME", set: meshName(func(d *decoder) *string { return &d.mesh.ClusterName }), Doc: &Doc{
			Meaning: "The name of the cluster, the same on every node. Nodes of another cluster are rejected. A cluster cannot be renamed.",
			Values:  "1 to 63 letters, digits, dots, dashes and underscores, a letter or digit first, no empty part between dots or at the end",
			Default: "required",
			Example: "cluster_name edge",
		}},
		{Section: "mesh", Name: "node_name", Args: "NAME", set: meshName(func(d *decoder) *string { return &d.mesh.NodeName }), Doc: &Doc{
			Meaning: "This node's name in `keepmesh status`, in commands, and in the `@id` lines of keepalived.conf. It must be unique.",
			Values:  "1 to 63 letters, digits, dots, dashes and underscores, a letter or digit first",
			Default: "the host name. Once the node is a member it keeps that name, whatever its host is called later, until `keepmesh cluster reset`. It never keeps `localhost`",
			Example: "node_name lb1",
		}},
		{Section: "mesh", Name: "bind", Args: "ADDRESS|INTERFACE|SUBNET", set: withValue(meshBind), Doc: &Doc{
			Meaning: "The address at which the others reach this node. A second one adds a second path; the first identifies the node. " +
				"With an interface or a subnet, all nodes can have the same file. The node uses an address there that is not a virtual one, " +
				"and has the family of the seeds or members. It prefers IPv4, then an address that `join` lists, then one in another node's subnet. " +
				"It waits if there is none yet, and follows within seconds when the address changes.",
			Values:  "one or two of: an IPv4 or IPv6 address of this host, but never a floating one; an interface; a subnet such as 10.0.0.0/16",
			Default: "required",
			Example: "bind 10.0.0.11",
		}},
		{Section: "mesh", Name: "port", Args: "PORT", value: num(1, 65534, func(d *decoder) *int { return &d.mesh.Port }), Doc: &Doc{
			Meaning: "The TCP and UDP port for gossip, Raft and the API between nodes. The peer link uses the next UDP port.",
			Values:  "1 to 65534",
			Default: "`7946`",
			Example: "port 7950",
		}},
		{Section: "mesh", Name: "join", Args: "{ HOST[:PORT] ... }", lines: meshJoin, Doc: &Doc{
			Meaning: "The nodes to contact first. All of them, and all records of a name, are tried at once. One that responds is enough, and the list may include this node, " +
				"so it can be the same everywhere. It may have 512 entries.",
			Values:  "up to 512 addresses and host names; the port defaults to `port`. Put an IPv6 address with a port in brackets",
			Default: "none; members from earlier runs are found without it",
			Example: "join { 10.0.0.11 10.0.0.12 lb3.example:7946 }",
		}},
		{Section: "mesh", Name: "bootstrap_expect", Args: "N", value: num(1, 99, func(d *decoder) *int { return &d.mesh.BootstrapExpect }), Doc: &Doc{
			Meaning: "The cluster's size. It forms automatically when this many voters have met. Afterwards, while this many other voters are alive, " +
				"a node that stays down loses its vote and [expires](../cluster.md#replaced-nodes-expire).",
			Values:  "1 to 99, the same on every voter; 3 for a cluster of three nodes",
			Default: "none: `keepmesh cluster invite` or `keepmesh cluster init` on one node forms the cluster, and no node expires",
			Example: "bootstrap_expect 3",
		}},
		{Section: "mesh", Name: "role", Args: "voter|observer|witness", set: named(func(d *decoder) *Role { return &d.mesh.Role }, "voter, observer or witness", map[string]Role{"voter": Voter, "observer": Observer, "witness": Witness}), Doc: &Doc{
			Meaning: "What this node does in the cluster. A `voter` votes and holds addresses, an `observer` holds addresses and has no vote, a `witness` votes and never holds an address.",
			Values:  "`voter`, `observer` or `witness`",
			Default: "`voter`",
			Example: "role witness",
		}},
		{Section: "mesh", Name: "data_dir", Args: "PATH", set: absPath(func(d *decoder) *string { return &d.mesh.DataDir }), Doc: &Doc{
			Meaning: "Where the node stores its identity, the Raft log, the cluster's configuration, its events and " +
				"its stall history. Never copy it to another node.",
			Values:  "an absolute path that the daemon can write to; it is created if necessary",
			Default: "`" + DefaultDataDir + "`",
			Example: "data_dir /srv/keepmesh",
		}},
		{Section: "mesh", Name: "encrypt_key_file", Args: "PATH", set: absPath(func(d *decoder) *string { return &d.mesh.EncryptKeyFile }), Doc: &Doc{
			Meaning: "The file with the cluster key, the same on every node, with mode 0600. `keepmesh cluster keys " +
				"generate` creates a key, and `keepmesh cluster keys rotate` replaces it on all nodes.",
			Values:  "an absolute path; the file has 16, 24 or 32 bytes in base64. With several lines the first key is used, and the others are accepted",
			Default: "required, even with `tls`",
			Example: "encrypt_key_file /etc/keepmesh/gossip.key",
		}},
		{Section: "mesh", Name: "tls", sub: "mesh/tls", set: keepBlock, done: endTLS, Doc: &Doc{
			Meaning: "Certificates of your own CA for the streams between the nodes.",
			Values:  "`ca`, `cert` and `key`, all three",
			Default: "without the block, the cluster derives its own certificates from its key",
			Example: "tls {\n    ca   /etc/keepmesh/ca.pem\n    cert /etc/keepmesh/lb1.pem\n    key  /etc/keepmesh/lb1.key\n}",
		}},
		pemFile("mesh/tls", "ca", func(d *decoder) *string { return &d.mesh.TLS.CA }, "ca.pem", "The CA that signs the certificate of every node.", ""),
		pemFile("mesh/tls", "cert", func(d *decoder) *string { return &d.mesh.TLS.Cert }, "lb1.pem", "The certificate of this node, for use as a client and as a server. A renewed file is read within seconds, without a reload.", ", with intermediate certificates after the node's"),
		pemFile("mesh/tls", "key", func(d *decoder) *string { return &d.mesh.TLS.Key }, "lb1.key", "The private key of that certificate.", ""),
		{Section: "mesh", Name: "http_listen", Args: "ADDRESS:PORT", set: withValue(meshListen), Doc: &Doc{
			Meaning: "Where this node serves [metrics](../metrics.md), the web page, the API and health checks for load balancers. " +
				"On an address other than loopback, `keepmesh check` and `keepmesh status` warn until it has TLS and tokens, or an empty `api_tokens`. " +
				"To open only the metrics to other hosts, use `metrics_listen`.",
			Values:  "an address of this host, or 0.0.0.0 for all, and a port from 1",
			Default: "`" + DefaultHTTPListen + "`",
			Example: "http_listen 10.0.0.11:7980",
		}},
		{Section: "mesh", Name: "metrics_listen", Args: "ADDRESS:PORT", set: oneValue(meshMetricsListen), Doc: &Doc{
			Meaning: "A second listener that serves only [metrics](../metrics.md#scraping) and the health checks for load balancers, " +
				"so that the page and the API can stay on loopback. It uses the certificate of `http_tls`, if there is one.",
			Values:  "an address of this host and a port from 1; 0.0.0.0 needs another port than `http_listen`",
			Default: "[metrics_listen](keywords.md#metrics_listen) of `global_defs`; without that, only `http_listen` serves metrics",
			Example: "metrics_listen 0.0.0.0:7981",
		}},
		{Section: "mesh", Name: "http_hosts", Args: "NAME ...", set: meshHTTPHosts, Doc: &Doc{
			Meaning: "The names that the page and the API accept in the Host header besides `localhost` and IP addresses, " +
				"such as the name of a reverse proxy. Other names get status 421, which prevents DNS rebinding. " +
				"`/metrics`, `/healthz` and `/holder` accept any name.",
			Values:  "one or more host names, without a port",
			Default: "none on a loopback address; on other addresses, any name",
			Example: "http_hosts lb1.example status.example",
		}},
		{Section: "mesh", Name: "http_page", Args: "on|off", set: named(func(d *decoder) *bool { return &d.mesh.HTTPPageOff }, "on or off", map[string]bool{"on": false, "off": true}), Doc: &Doc{
			Meaning: "Whether `http_listen` serves the status page. The page only shows what the API returns, " +
				"so use [`api_tokens`](../security.md#api-tokens) to protect the data.",
			Values:  "`on` or `off`",
			Default: "`on`",
			Example: "http_page off",
		}},
		{Section: "mesh", Name: "http_tls", sub: "mesh/http_tls", set: keepBlock, done: endHTTPTLS, Doc: &Doc{
			Meaning: "TLS for everything that `http_listen` serves.",
			Values:  "`cert` and `key`, and optionally `client_ca` to authenticate clients by certificate",
			Default: "without the block it is plain HTTP",
			Example: "http_tls {\n    cert      /etc/keepmesh/page.pem\n    key       /etc/keepmesh/page.key\n    client_ca /etc/keepmesh/people.pem\n}",
		}},
		pemFile("mesh/http_tls", "cert", func(d *decoder) *string { return &d.mesh.HTTPTLS.Cert }, "page.pem", "The certificate that browsers and scrapers see. A renewed file is read within seconds, without a reload.", ", with intermediate certificates after the node's"),
		pemFile("mesh/http_tls", "key", func(d *decoder) *string { return &d.mesh.HTTPTLS.Key }, "page.key", "The private key of that certificate.", ""),
		{Section: "mesh/http_tls", Name: "client_ca", Args: "PATH", set: absPath(func(d *decoder) *string { return &d.mesh.HTTPTLS.ClientCA }), Doc: &Doc{
			Meaning: "Clients with a certificate from this CA may read, and may do more if [a line of " +
				"`api_tokens`](../security.md#api-tokens) allows it. All other clients then need a " +
				"token, except for `/metrics`, `/healthz` and `/holder`.",
			Values:  "an absolute path of a PEM file with one or more CAs",
			Default: "none; client certificates are not accepted",
			Example: "client_ca /etc/keepmesh/people.pem",
		}},
		{Section: "mesh", Name: "lan_probe", Args: "auto|on|off", value: lanProbe(func(d *decoder) *Toggle { return &d.mesh.LANProbe }), Doc: &Doc{
			Meaning: "Whether nodes probe with ARP or neighbour discovery that a held address is reachable on the " +
				"LAN. With `off` they trust its holder. `auto` stops probing if the network replies for unused " +
				"addresses; `on` trusts every reply. If the network [drops the " +
				"probes](../failover-reference.md#probes-on-the-lan), nodes stop them automatically. An instance can " +
				"override this with its own [lan_probe](keywords.md#lan_probe).",
			Values:  "`auto`, `on` or `off`",
			Default: "`auto`",
			Example: "lan_probe off",
		}},
		{Section: "mesh", Name: "failover_speed", Args: "auto|quick|vrrp|SECONDS", value: failoverSpeed(func(d *decoder) *string { return &d.mesh.FailoverSpeed }), Doc: &Doc{
			Meaning: "How soon an unresponsive holder is replaced. This is the default " +
				"[failover_speed](keywords.md#failover_speed) of this node's instances. If nodes differ, the " +
				"slowest setting applies.",
			Values:  "`auto`, `quick`, `vrrp`, or seconds from 0.1 to 3.6. Set a longer time in the instance",
			Default: "`auto`",
			Example: "failover_speed quick",
		}},
		{Section: "mesh", Name: "probe_listen", Args: "ADDRESS:PORT [VIP ...]", set: withValue(meshProbe), Doc: &Doc{
			Meaning: "A port for the health probes of a [load balancer](../clouds.md#any-load-balancer), open only " +
				"while this node holds the addresses. It serves plain TCP and HTTP (200 for GET, HEAD and " +
				"OPTIONS on any path). Other nodes refuse the connection, and a stalled daemon does not " +
				"respond. Instances with these addresses use `lan_probe off`. A node that does not hold an " +
				"address ignores traffic to it, even if the cloud has configured it there.",
			Values: "an address of this host (`0.0.0.0` for all of IPv4, `[::]` for all) with an unused port; then " +
				"addresses of `virtual_ipaddress` or `virtual_ipaddress_excluded`, or instance names. The port " +
				"is open while the node holds all of them. The keyword may be repeated with different ports",
			Default: "no port; without a VIP, the port covers all instances together",
			Example: "probe_listen 0.0.0.0:61000 10.0.0.100",
		}},
		{Section: "mesh", Name: "pushed_commands", Args: "any|none|DIR...", set: pushedCommands, Doc: &Doc{
			Meaning: "Which programs a pushed configuration may run on this node, and where it may write files. The " +
				"node [refuses a push](../hardening.md#restrict-pushed-commands) that does anything else. Its own " +
				"keepalived.conf is not restricted.",
			Values:  "`any`, `none`, or one or more absolute paths of directories. A list of directories may be repeated",
			Default: "`any`, but `none` with `role witness`",
			Example: "pushed_commands /etc/keepmesh/scripts",
		}},
		{Section: "mesh", Name: "fencing", sub: "mesh/fencing", set: keepBlock, Doc: &Doc{
			Meaning: "What matters more when nodes cannot reach each other: always having a holder, or [never having " +
				"two](../split-brain.md#never-two-holders).",
			Values:  "`policy` and `on_mesh_loss`",
			Default: "the defaults of its two keywords",
			Example: "fencing {\n    policy quorum\n}",
		}},
		{Section: "mesh/fencing", Name: "policy", Args: "availability|quorum", value: fencingPolicy(func(d *decoder) *string { return &d.mesh.Fencing.Policy }), Doc: &Doc{
			Meaning: "Under `quorum` a node holds an address only while it has an exclusive lease from a majority of " +
				"the voters. Under `availability` two nodes with no path between them both hold it. An instance " +
				"can override this with [fencing_policy](keywords.md#fencing_policy).",
			Values:  "`availability` or `quorum`. The policy is cluster-wide, and changes when the files of all reachable nodes agree on a new one. One file that names `availability` keeps the default from fencing",
			Default: "[with three votes](../split-brain.md#fencing-by-default) `quorum`, and otherwise `availability`",
			Example: "policy quorum",
		}},
		{Section: "mesh/fencing", Name: "on_mesh_loss", Args: "release|hold", value: choice(func(d *decoder) *string { return &d.mesh.Fencing.OnMeshLoss }, "release", "hold"), Doc: &Doc{
			Meaning: "What a holder under `quorum` does when it cannot reach a majority: release the address, or " +
				"keep it. With `hold`, two holders are possible again.",
			Values:  "`release` or `hold`",
			Default: "`release`",
			Example: "on_mesh_loss hold",
		}},
	}
}

// pemFile returns a required keyword of a TLS block. more describes what else its file may contain.
func pemFile(section, name string, f field[string], example, meaning, more string) Keyword {
	return Keyword{Section: section, Name: name, Args: "PATH", set: absPath(f), Doc: &Doc{
		Meaning: meaning,
		Values:  "an absolute path of a PEM file" + more,
		Default: "required in the block",
		Example: name + " /etc/keepmesh/" + example,
	}}
}
