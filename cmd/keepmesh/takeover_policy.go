package main

import (
	"errors"
	"fmt"
)

// On Debian, keepalived's package stops and restarts its unit unless policy-rc.d forbids that. takeover
// adds a policy as the alternative of the lowest priority, so any policy of the host replaces it.
const (
	policyLink        = "/usr/sbin/policy-rc.d"
	policyName        = "policy-rc.d"
	policyAlternative = "/etc/alternatives/" + policyName
	policyScriptFile  = "/usr/local/sbin/keepmesh-policy-rc.d"
	policyPriority    = "-1000000"
)

// policyScript answers Debian's maintainer scripts; see invoke-rc.d(8).
const policyScript = "#!/bin/sh\n" + generatedHeader + `# keepalived.service runs keepmesh, so keepalived's package must not stop or restart it.
[ "${DPKG_MAINTSCRIPT_PACKAGE-}" != keepalived ] || exit 101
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

// registerPolicy adds the alternative, unless the host has a policy.
func (t takeover) registerPolicy() error {
	if !t.exists("/var/lib/dpkg/status") {
		return nil
	}
	if t.hasOwnPolicy() {
		return t.unregisterPolicy()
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

// unregisterPolicy removes takeover's policy, and keeps the host's own.
func (t takeover) unregisterPolicy() error {
	var files hostFiles
	link := t.read(policyLink)
	switch {
	case t.isGenerated(policyLink):
		files.remove(policyLink)
	case link.link != policyAlternative:
		files.set(policyLink, link) // update-alternatives may delete a link that is not its own
	case t.read(policyAlternative).link == policyScriptFile && !t.isGenerated(policyScriptFile):
		files.set(policyLink, t.read(policyScriptFile)) // the operator has written a policy through the links
	}
	var err error
	if t.exists(policyScriptFile) {
		err = t.alternatives("--remove", policyName, policyScriptFile)
		files.remove(policyScriptFile)
	}
	return errors.Join(err, t.write(files))
}

func (t takeover) alternatives(args ...string) error {
	if said, err := t.command("update-alternatives", append([]string{"--quiet"}, args...)...); err != nil {
		return fmt.Errorf("update-alternatives failed for %s (%w, %s); fix that, and run this command again", policyLink, err, said)
	}
	return nil
}
