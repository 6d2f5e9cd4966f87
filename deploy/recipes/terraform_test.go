package recipes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const routedAddress = "192.168.100.1" // the module's default

// awaitRoutes waits until all routes point at one of the machines, and a client reaches the address there.
func (a *awsAccount) awaitRoutes(among ...ec2Machine) {
	a.t.Helper()
	at := -1
	a.eventually("the routes to move", func() (bool, string) {
		_, targets := a.describe()
		at = slices.IndexFunc(among, func(m ec2Machine) bool { return slices.Equal(targets, []string{m.Address, m.Address}) })
		return at >= 0, fmt.Sprint(targets)
	})
	a.holds(routedAddress, among[at].host())
	a.operate("ip route replace " + routedAddress + " via " + among[at].Address + "; ping -c 1 -w 10 " + routedAddress)
}

// planIsEmpty fails the test if an apply would change anything.
func (a *awsAccount) planIsEmpty() {
	a.t.Helper()
	a.operate("tofu plan -detailed-exitcode")
}

// configure writes the operator's files, with the module block of the recipe.
func (a *awsAccount) configure(block, image, packageFile string) {
	a.t.Helper()
	module, err := filepath.Abs("../terraform")
	a.must(err)
	network, err := os.ReadFile("testdata/network.tf")
	a.must(err)
	for name, text := range map[string]string{
		"network.tf":       string(network),
		"main.tf":          strings.Replace(block, "./keepmesh/deploy/terraform", module, 1),
		"terraform.tfvars": fmt.Sprintf("endpoint = %q\nami = %q\npackage_url = %q\n", motoAPI, image, "file:///srv/"+packageFile),
	} {
		a.must(os.WriteFile(filepath.Join(a.dir, name), []byte(text), 0o644))
	}
}

// replace runs the recipe's commands for the machine with an index, and returns all machines.
func (a *awsAccount) replace(command string, index int) []ec2Machine {
	a.t.Helper()
	before, _ := a.describe()
	a.operate(strings.NewReplacer("terraform apply", "tofu apply -auto-approve", "[0]", fmt.Sprintf("[%d]", index)).Replace(command))
	after, _ := a.describe()
	for n, m := range after {
		if isNew := m.ID != before[n].ID; isNew != (n == index) || m.Address != before[n].Address {
			a.t.Fatalf("replacing machine %d has turned %s at %s into %s at %s", index, before[n].ID, before[n].Address, m.ID, m.Address)
		}
	}
	a.launch(after[index])
	a.run(after[index].host(), "keepmesh status --wait 80s")
	return after
}

// The module is applied to moto, and hosts run its user data under its policy and its security group. The
// holder dies, and two machines are replaced with a new key in between.
func TestTerraformModule(t *testing.T) {
	a := newAWSAccount(t)
	page, err := os.ReadFile("../../docs/recipes/terraform.md")
	a.must(err)
	lineWith := func(text string) string {
		lines := strings.Split(string(page), "\n")
		return lines[slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, text) })]
	}
	block := a.open("recipes/terraform.md").block("hcl")
	a.operate("dpkg --extract " + os.Getenv(packageVariable) + " package; ln -s $(find package -type f -path '*bin/keepmesh') keepmesh")
	a.operate(lineWith("keys generate"))
	a.configure(block, a.images[0], "first.deb")
	// conda-forge files the provider under Terraform's registry, but OpenTofu looks under its own.
	a.operate("mkdir plugins; cp -as " + a.tofu + "/plugins/registry.terraform.io plugins/registry.opentofu.org")
	a.operate("tofu init -plugin-dir plugins; tofu apply -auto-approve")
	a.planIsEmpty()

	machines, _ := a.describe()
	a.launch(machines...)
	first := machines[0].host()
	key := a.run(first, "cat /etc/keepmesh/gossip.key")
	if strings.Contains(a.operate("cat terraform.tfstate")+machines[0].UserData, key) {
		t.Error("the state or the user data has the key")
	}
	if machines[0].HTTPTokens != "required" {
		t.Error("the machines allow IMDSv1")
	}
	a.awaitRoutes(machines...)
	a.run(first, "keepmesh preflight")
	a.operate("aws ssm put-parameter --name /other --type String --value other")
	for _, command := range []string{
		"aws ssm get-parameter --name /other",
		"aws ec2 replace-route --destination-cidr-block 0.0.0.0/0 --route-table-id " + a.operate("tofu output -raw other_table"),
	} {
		if out, _ := a.try(first, command+" --region eu-central-1"); !strings.Contains(out, "not authorized") {
			t.Errorf("%s was not denied: %s", command, out)
		}
	}

	// The module has pointed the routes at the first machine, so that one has to lose them.
	a.run(first, "ip address | grep -q "+routedAddress+" || keepmesh failover VI_1 --to "+machines[0].Name)
	a.awaitRoutes(machines[0])
	a.powerOff(first)
	a.awaitRoutes(machines[1:]...)
	a.planIsEmpty()

	a.configure(strings.Replace(block, "{", "{\ninstance_type = \"t3.large\"\nkey_name = \"other\"", 1), a.images[1], "second.deb")
	a.planIsEmpty()
	a.configure(block, a.images[1], "second.deb")
	machines = a.replace(lineWith("-replace"), 0)
	if m := machines[0]; m.Image != a.images[1] || !strings.Contains(m.UserData, "second.deb") {
		t.Errorf("the replacement has the image %s and this user data:\n%s", m.Image, m.UserData)
	}
	a.awaitRoutes(machines[1:]...)

	newKey := a.run(machines[0].host(), "keepmesh cluster keys rotate >/dev/null 2>&1 && cat /etc/keepmesh/gossip.key")
	a.must(os.WriteFile(filepath.Join(a.dir, "gossip.key"), []byte(newKey+"\n"), 0o600))
	a.operate(lineWith("--overwrite"))
	a.run(machines[1].host(), "ip address | grep -q "+routedAddress+" || keepmesh failover VI_1 --to "+machines[1].Name)
	a.terminate(machines[1].host())
	machines = a.replace(lineWith("-replace"), 1)
	a.awaitRoutes(machines[0], machines[2])
	a.planIsEmpty()
}
