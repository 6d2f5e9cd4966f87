package takeover

import (
	"errors"
	"fmt"
)

// On Debian, keepalived's package stops and restarts its unit unless policy-rc.d forbids that. After a
// switch, that unit runs keepmesh, so a switched host without a policy gets one. It is a regular file,
// because tools such as Ansible move it aside, and cannot move a link back from another file system.
const (
	policyFile        = "/usr/sbin/policy-rc.d"
	policyName        = "policy-rc.d"
	policyAlternative = "/etc/alternatives/" + policyName
)

// The scripts that two commits registered as alternatives of policyFile.
const (
	policyScriptFile      = "/usr/sbin/keepmesh-policy-rc.d"       // b27a3ccf, also without a switch
	localPolicyScriptFile = "/usr/local/sbin/keepmesh-policy-rc.d" // 9a6f338b
)

// policyScript answers Debian's maintainer scripts; see invoke-rc.d(8).
const policyScript = "#!/bin/sh\n" + generatedHeader + `# keepalived's package must not start, stop or restart its unit while that runs keepmesh.
if [ "${DPKG_MAINTSCRIPT_PACKAGE-}" = keepalived ]; then
	[ ! -e ` + commandsFile + ` ] || exit 101
	[ ! -e ` + localCommandsFile + ` ] || exit 101
	[ ! -e ` + manualDropIn + ` ] || exit 101
fi
# update-alternatives does not replace this file with its link, so run the policy that it has selected.
if [ -L ` + policyAlternative + ` ] && [ -x ` + policyAlternative + ` ]; then
	exec ` + policyAlternative + ` "$@"
fi
# As without this file, a disabled service is not started, and everything else is allowed.
case "$*" in *"("*) exit 101 ;; esac
`

// ansiblePolicy is the file that Ansible writes for `policy_rc_d: 101`.
const ansiblePolicy = "#!/bin/sh\nexit 101\n"

// hasOwnPolicy reports whether the host has a policy-rc.d that is not takeover's.
func (t takeover) hasOwnPolicy() bool {
	if t.read(policyFile).link == policyAlternative || t.isGenerated(policyFile) {
		selected := t.read(policyAlternative).link
		return selected != "" && !t.isGenerated(selected)
	}
	return t.exists(policyFile)
}

// hasPolicyScript reports whether the alternative of 9a6f338b or b27a3ccf exists.
func (t takeover) hasPolicyScript() bool {
	return t.exists(policyScriptFile) || t.exists(localPolicyScriptFile)
}

// updatePolicy gives a switched host takeover's policy unless it has its own, and removes that policy from
// any other host.
func (t takeover) updatePolicy() error {
	if !t.exists("/var/lib/dpkg/status") {
		return nil
	}
	mayBeBorrowed := t.hasPolicyScript() && t.read(policyFile).text == ansiblePolicy
	if mayBeBorrowed {
		fmt.Fprintf(t.out, "warning: %s keeps all packages from restarting their services; delete it if a failed Ansible task has left it\n", policyFile)
	}
	if !t.hasDropIn() {
		return t.removePolicy()
	}
	if mayBeBorrowed {
		// A running task will put the link back, and that must still lead to a policy.
		fmt.Fprintln(t.out, "note: when that file is gone, run `keepmesh takeover` to update keepmesh's policy")
		return nil
	}
	if err := t.removeAlternatives(); err != nil {
		return err
	}
	if t.exists(policyFile) && !t.isGenerated(policyFile) {
		return nil
	}
	return t.write(hostFiles{{policyFile, hostFile{text: policyScript, mode: 0o755}}})
}

// removePolicy removes the policy of any release, and keeps the host's own.
func (t takeover) removePolicy() error {
	if err := t.removeAlternatives(); err != nil {
		return err
	}
	if !t.isGenerated(policyFile) {
		return nil
	}
	var successor hostFile
	if t.hasOwnPolicy() {
		successor.link = policyAlternative
	}
	return t.write(hostFiles{{policyFile, successor}})
}

// removeAlternatives removes the scripts of 9a6f338b and b27a3ccf, and their links.
func (t takeover) removeAlternatives() error {
	var files hostFiles
	policy := t.read(policyFile)
	selected := t.read(policyAlternative).link
	isOursSelected := selected == policyScriptFile || selected == localPolicyScriptFile
	switch {
	case policy.link != policyAlternative:
		files.set(policyFile, policy) // update-alternatives may delete a link that is not its own
	case !t.exists(policyAlternative):
		files.remove(policyFile) // a tool has put the link back after its alternative was removed
	case isOursSelected && !t.isGenerated(selected):
		files.set(policyFile, t.read(selected)) // the operator has written a policy through the links
	}
	var err error
	for _, name := range []string{policyScriptFile, localPolicyScriptFile} {
		if t.exists(name) || name == selected {
			err = errors.Join(err, t.removeAlternative(name))
			files.remove(name)
		}
	}
	return errors.Join(err, t.write(files))
}

func (t takeover) removeAlternative(script string) error {
	if said, err := t.command("update-alternatives", "--quiet", "--remove", policyName, script); err != nil {
		return fmt.Errorf("update-alternatives failed for %s (%w, %s); fix that, and run this command again", policyFile, err, said)
	}
	return nil
}
