package recipes

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	motoAddress  = "10.0.0.200" // the host that plays AWS, the operator and the client
	motoAPI      = "http://" + motoAddress + ":5000"
	motoMetadata = "http://" + motoAddress + ":8000"
)

// awsAccount is a site around moto. moto starts no machines, so the site boots a host for each.
//
// Neither checks how AWS delivers routed packets, the source/destination check, the sources and the egress
// of security groups, the role's trust policy, KMS, hop limits, quotas, eventual consistency, or whether an
// image fits a type and boots. moto_account.py supplies the ARNs with which moto judges the policy.
type awsAccount struct {
	*site
	operator *lab.Host
	tofu     string   // the environment with OpenTofu and the AWS provider
	dir      string   // the operator's working directory
	images   []string // two that moto knows
}

// ec2Machine is a running instance, as testdata/moto_account.py describes it.
type ec2Machine struct {
	ID, Name, Image, Address, UserData, HTTPTokens string
	Ingress                                        []struct {
		Protocol         string `json:"IpProtocol"`
		FromPort, ToPort int
	}
}

func newAWSAccount(t *testing.T) *awsAccount {
	t.Helper()
	python, tofu := os.Getenv("KEEPMESH_MOTO"), os.Getenv("KEEPMESH_TOFU")
	if python == "" || tofu == "" {
		t.Skip("make soak installs moto and OpenTofu")
	}
	a := &awsAccount{site: newSite(t), tofu: tofu, dir: t.TempDir()}
	var err error
	a.operator, err = a.Host(t.Context(), "operator", onLAN(motoAddress+"/16"))
	a.must(err)
	script, err := filepath.Abs("testdata/moto_account.py")
	a.must(err)
	moto, err := a.operator.Start(lab.Cmd{Argv: []string{python, "-B", script, motoAddress}})
	a.must(err)
	ready, err := moto.WaitOutput(t.Context(), regexp.MustCompile(`ready (\S+) (\S+)\n`))
	a.must(err)
	a.images = ready[1:]
	a.must(os.WriteFile(filepath.Join(a.dir, "aws"), []byte(awsCLI), 0o755))
	return a
}

// awsCLI is Debian's AWS CLI, pointed at moto.
const awsCLI = "#!/bin/sh\nAWS_EC2_METADATA_SERVICE_ENDPOINT=" + motoMetadata + "/ exec /usr/bin/aws --endpoint-url " + motoAPI + ` "$@"` + "\n"

// operate runs a shell command as the operator, and fails the test unless it exits with 0.
func (a *awsAccount) operate(command string) string {
	a.t.Helper()
	p, err := a.operator.Start(lab.Cmd{Dir: a.dir, Argv: []string{
		"env", "-i", "HOME=" + a.dir, "PATH=" + a.dir + ":" + a.tofu + "/bin:/usr/sbin:/usr/bin:/sbin:/bin",
		"AWS_EC2_METADATA_DISABLED=true", "AWS_DEFAULT_REGION=eu-central-1", "AWS_ACCESS_KEY_ID=operator", "AWS_SECRET_ACCESS_KEY=unused",
		"TF_CLI_ARGS=-no-color", "TF_INPUT=0", "sh", "-ec", command,
	}})
	a.must(err)
	status, err := p.Wait(a.t.Context())
	if err != nil || status != (lab.ExitStatus{}) {
		a.t.Fatalf("%s: %v, %v\n%s", command, status, err, p.Output())
	}
	return strings.TrimSpace(p.Output())
}

// describe returns the machines by name, and the address at which each route points.
func (a *awsAccount) describe() (machines []ec2Machine, targets []string) {
	a.t.Helper()
	var page bytes.Buffer
	a.must(a.operator.Get(a.t.Context(), motoMetadata+"/account", &page))
	var account struct {
		Machines []ec2Machine
		Targets  []string
	}
	a.must(json.Unmarshal(page.Bytes(), &account))
	slices.SortFunc(account.Machines, func(x, y ec2Machine) int { return strings.Compare(x.Name, y.Name) })
	return account.Machines, account.Targets
}

// host names the lab's host of a machine, which differs from that of its predecessor.
func (m *ec2Machine) host() string { return m.ID[:12] }

// firewall returns nftables rules that admit what the machine's security groups do, and the operator.
func (m *ec2Machine) firewall() string {
	rules := "iif lo accept; ct state established,related accept; ip saddr " + motoAddress + " accept; "
	for _, r := range m.Ingress {
		if r.Protocol == "icmp" {
			rules += fmt.Sprintf("icmp type %d accept; ", r.FromPort)
		} else {
			rules += fmt.Sprintf("%s dport %d-%d accept; ", r.Protocol, r.FromPort, r.ToPort)
		}
	}
	return "table ip group { chain input { type filter hook input priority 0; policy drop; " + rules + "}; }"
}

// launch boots a host for each machine, and runs their user data at once.
func (a *awsAccount) launch(machines ...ec2Machine) {
	a.t.Helper()
	const provider = "cloud_address aws"
	for _, m := range machines {
		if !strings.Contains(m.UserData, provider) {
			a.t.Fatalf("the user data has no %s:\n%s", provider, m.UserData)
		}
		opts := onLAN(m.Address + "/16")
		opts.Interfaces[0].Name = "ens5"
		a.addNode(m.host(), opts)
		a.write(m.host(), "/usr/local/bin/aws", awsCLI)
		a.write(m.host(), "/etc/systemd/system/keepmesh.service.d/mock.conf", "[Service]\nEnvironment=KEEPMESH_CLOUD_ONLY="+motoAddress+"\n")
		a.write(m.host(), "/root/user-data", strings.ReplaceAll(m.UserData, provider, provider+" endpoint "+motoAPI+" metadata "+motoMetadata))
		a.run(m.host(), "cp keepmesh_*.deb /srv/first.deb && cp keepmesh_*.deb /srv/second.deb && nft '"+m.firewall()+"'")
	}
	a.operate("ip neighbour flush all") // a replacement has another MAC address
	errs := make([]error, len(machines))
	var boots sync.WaitGroup
	for n, m := range machines {
		boots.Go(func() {
			if out, err := a.try(m.host(), "./user-data"); err != nil {
				errs[n] = fmt.Errorf("the user data of %s: %w\n%s", m.Name, err, out)
			}
		})
	}
	boots.Wait()
	a.must(errors.Join(errs...))
}
