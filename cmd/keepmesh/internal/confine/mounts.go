package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// namespaceStatus is the exit status of a service whose namespaces systemd cannot set up (systemd.exec(5)).
const namespaceStatus = "226"

// hasMountNamespaces reports whether systemd can confine a service to some directories. In a container it
// may lack a capability, or a security module may forbid the mounts. Only systemd itself can try that,
// because this process may have other rights.
func hasMountNamespaces(run func(string, ...string) (string, error)) (bool, error) {
	unit := fmt.Sprintf("keepmesh-mount-test-%d.service", os.Getpid())
	args := []string{"--quiet", "--unit=" + unit, "--description=Test whether a keepmesh witness can have a mount namespace"}
	for _, setting := range []string{
		"Type=oneshot", "DefaultDependencies=no", "TemporaryFileSystem=/etc/keepmesh:ro", "ProtectSystem=strict",
		"PrivateTmp=yes", "PrivateDevices=yes", "ProtectKernelTunables=yes", "ProtectControlGroups=yes",
	} {
		args = append(args, "--property="+setting)
	}
	_, err := run("systemd-run", append(args, "/bin/true")...)
	if err == nil {
		return true, nil
	}
	status, _ := run("systemctl", "show", "--property=ExecMainStatus", "--value", unit) // err says more
	_, _ = run("systemctl", "reset-failed", unit)                                       // the unit may not exist
	if status == namespaceStatus {
		return false, nil
	}
	return false, fmt.Errorf("cannot test whether systemd can confine a witness: %w", err)
}

func unconfinedNote(witness, user string) string {
	return fmt.Sprintf("systemd cannot create a mount namespace on this host, so the witness %s runs as the user %s without one. "+
		"It can read the files that every user can read. To confine it, allow nesting or CAP_SYS_ADMIN for the container", witness, user)
}

// settingsWithoutMounts resets each setting of keepmesh-witness@.service that needs a namespace, and
// notes that in the unit's journal.
func settingsWithoutMounts(witness, user string) []string {
	return []string{
		"TemporaryFileSystem=", "BindPaths=", "InaccessiblePaths=", "ProtectSystem=no", "ProtectHome=no",
		"PrivateTmp=no", "PrivateDevices=no", "ProtectProc=default", "ProtectKernelTunables=no",
		"ProtectKernelModules=no", "ProtectKernelLogs=no", "ProtectControlGroups=no", "ProtectHostname=no",
		fmt.Sprintf("ExecStartPre=-/bin/echo %q", unconfinedNote(witness, user)),
	}
}

// openParents lets all users pass through the two directories above each of a witness's, which a mount
// namespace would replace. It does not let them list those.
func openParents(dirs []string) error {
	// Each start of the host's main daemon sets the mode of its state directory.
	if err := writeDropIn("keepmesh.service", []string{"StateDirectoryMode=0711"}); err != nil {
		return err
	}
	for _, dir := range dirs {
		parent := filepath.Dir(dir)
		if err := errors.Join(allowSearch(filepath.Dir(parent)), allowSearch(parent)); err != nil {
			return fmt.Errorf("cannot let the witness reach %s: %w", dir, err)
		}
	}
	return nil
}

// allowSearch creates a directory if necessary, and adds the permission to pass through it.
func allowSearch(dir string) error {
	const search fs.FileMode = 0o011
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	info, err := os.Stat(dir)
	if err != nil || info.Mode()&search == search {
		return err
	}
	return os.Chmod(dir, info.Mode()|search)
}
