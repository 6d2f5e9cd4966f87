package takeover

import (
	"errors"
	"fmt"

	"github.com/keepmesh/keepmesh/config"
)

// On Debian, keepalived's package starts, stops and restarts its unit unless policy-rc.d forbids that.
// Each of these stops keepmesh, with or without a switch. keepmesh's deb and takeover add a policy as the
// alternative of the lowest priority, so any policy of the host replaces it.
const (
	policyLink        = "/usr/sbin/policy-rc.d"
	policyName        = "policy-rc.d"
	policyAlternative = "/etc/alternatives/" + policyName
	policyScriptFile  = "/usr/sbin/keepmesh-policy-rc.d"
	policyPriority    = "-1000000"
	// localPolicyScriptFile is where 9a6f338b wrote the script.
	localPolicyScriptFile = "/usr/local/sbin/keepmesh-policy-rc.d"
	// debFileList exists while keepmesh's deb is installed.
	debFileList = "/var/lib/dpkg/info/keepmesh.list"
)

// policyScript answers Debian's maintainer scripts; see invoke-rc.d(8).
const policyScript = "#!/bin/sh\n" + generatedHeader + `# While keepmesh's deb is installed, this file stays until that is removed.
# keepalived's package must not start, stop or restart its unit on a host that uses keepmesh.
if [ "${DPKG_MAINTSCRIPT_PACKAGE-}" = keepalived ]; then
	[ ! -e ` + commandsFile + ` ] || exit 101
	[ ! -e ` + localCommandsFile + ` ] || exit 101
	[ ! -e ` + config.DefaultMeshFile + ` ] || [ ! -L ` + keepmeshBootLink + ` ] || exit 101
	case $(systemctl is-active keepmesh.service 2>/dev/null) in active | activating | reloading) exit 101 ;; esac
fi
# As without this file, a disabled service is not started, and everything else is allowed.
case "$*" in *"("*) exit 101 ;; esac
`

// hasOwnPolicy reports whether the host has a policy-rc.d that is not takeover's.
func (t takeover) hasOwnPolicy() bool {
	if t.read(policyLink).link == policyAlternative {
		return !t.isGenerated(t.read(policyAlternative).link)
	}
	return t.exists(policyLink) && !t.isGenerated(policyLink)
}

func (t takeover) hasPolicyScript() bool {
	return t.exists(policyScriptFile) || t.exists(localPolicyScriptFile)
}

// registerPolicy adds the alternative, unless the host has a policy.
func (t takeover) registerPolicy() error {
	if !t.exists("/var/lib/dpkg/status") {
		return nil
	}
	if t.hasOwnPolicy() {
		return t.unregisterPolicy()
	}
	if t.exists(localPolicyScriptFile) {
		if err := t.unregisterPolicy(); err != nil {
			return err
		}
	}
	files := hostFiles{{policyScriptFile, hostFile{text: policyScript, mode: 0o755}}}
	if t.isGenerated(policyLink) { // as 99a53bb9 wrote it
		files.remove(policyLink)
	}
	if err := t.write(files); err != nil {
		return err
	}
	return t.alternatives("--install", policyLink, policyName, policyScriptFile, policyPriority)
}

// releasePolicy removes the policy after a switch back, unless the deb still needs it.
func (t takeover) releasePolicy() error {
	if t.exists(debFileList) {
		return nil
	}
	return t.unregisterPolicy()
}

// unregisterPolicy removes takeover's policy, and keeps the host's own.
func (t takeover) unregisterPolicy() error {
	var files hostFiles
	link, script := t.read(policyLink), t.read(policyAlternative).link
	switch {
	case t.isGenerated(policyLink):
		files.remove(policyLink)
	case link.link != policyAlternative:
		files.set(policyLink, link) // update-alternatives may delete a link that is not its own
	case (script == policyScriptFile || script == localPolicyScriptFile) && !t.isGenerated(script):
		files.set(policyLink, t.read(script)) // the operator has written a policy through the links
	}
	var err error
	for _, name := range []string{policyScriptFile, localPolicyScriptFile} {
		if t.exists(name) {
			err = errors.Join(err, t.alternatives("--remove", policyName, name))
			files.remove(name)
		}
	}
	return errors.Join(err, t.write(files))
}

func (t takeover) alternatives(args ...string) error {
	if said, err := t.command("update-alternatives", append([]string{"--quiet"}, args...)...); err != nil {
		return fmt.Errorf("update-alternatives failed for %s (%w, %s); fix that, and run this command again", policyLink, err, said)
	}
	return nil
}
