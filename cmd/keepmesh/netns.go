package main

import (
	"bytes"
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// namespaceVariable tells the program that was executed again in which network namespace it is.
const namespaceVariable = "KEEPMESH_NETNS"

// enterNamespace moves this program into a named network namespace. It re-executes itself there,
// since existing threads would stay outside. It returns at once in the new process, or if name is
// empty.
func enterNamespace(name string) error {
	if os.Getenv(namespaceVariable) != "" {
		return os.Unsetenv(namespaceVariable)
	}
	if name == "" {
		return nil
	}
	runtime.LockOSThread()
	f, err := os.Open("/run/netns/" + name)
	if err != nil {
		return fmt.Errorf("network namespace %s: %w; create it with `ip netns add %s`", name, err, name)
	}
	defer f.Close()
	if err := unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("entering network namespace %s: %w", name, err)
	}
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	return unix.Exec(exe, os.Args, append(os.Environ(), namespaceVariable+"="+name))
}

// earlyWords are the keywords that must be applied before anything else. A file without them, the
// usual case, is not parsed twice.
var earlyWords = []string{"net_namespace", "use_pid_dir", "instance", "include"}

// mentions reports whether the text contains one of the words.
func mentions(text []byte, words []string) bool {
	for _, word := range words {
		for at := 0; ; at += len(word) {
			n := bytes.Index(text[at:], []byte(word))
			if n < 0 {
				break
			}
			if at += n; at == 0 || !partOfWord(text[at-1]) {
				return true
			}
		}
	}
	return false
}

func partOfWord(c byte) bool {
	return c == '_' || '0' <= c && c <= '9' || 'A' <= c && c <= 'Z' || 'a' <= c && c <= 'z'
}

// earlyGlobals reads net_namespace, use_pid_dir and instance.
func earlyGlobals(meshFile, file, nodeID string) *config.Global {
	src, nodeID := activeSource(meshFile, file, nodeID)
	text, err := src.Read(src.Main())
	text, _ = config.Text(text)
	if err != nil || !mentions([]byte(text), earlyWords) {
		return &config.Global{}
	}
	opt := config.Options{NodeID: nodeID, Env: os.Getenv}
	if _, pushed := src.(*config.Bundle); pushed {
		if opt.PushedTo, _ = config.LoadMesh(meshFile); opt.PushedTo != nil && !opt.PushedTo.PushedCommands.Restricted {
			// mesh.conf may have lost the line to damage.
			opt.PushedTo.PushedCommands = configstore.In(opt.PushedTo.DataDir).PushedCommands(config.PushedCommands{})
		}
	}
	c, _ := config.Load(src, opt)
	if c == nil {
		return &config.Global{}
	}
	return &c.Global
}

// activeSource returns the configuration that a daemon with these files runs, and the ID for its
// @id lines. It is either the file or the pushed version on this disk.
func activeSource(meshFile, file, nodeID string) (config.Source, string) {
	own := config.File(file)
	if meshFile == "" {
		return own, nodeID
	}
	mesh, _ := cluster.LoadMesh(meshFile)
	if mesh == nil {
		return own, nodeID
	}
	src := own
	if text, err := configstore.In(mesh.DataDir).Choose(file); err == nil {
		src = text.Source
		if mesh.Role == config.Witness && text.Mark.Version != 0 {
			src = config.OwnFile(file) // it applies no namespace, address or path of a push
		}
	}
	return src, readAs(src, meshFile, nodeID)
}

// readAs returns the ID that this host's daemon matches @id lines against, which is the given one
// or that from mesh.conf. If there is neither, it returns "" for the host name.
func readAs(src config.Source, meshFile, nodeID string) string {
	if nodeID != "" || meshFile == "" {
		return nodeID
	}
	mesh, _ := cluster.LoadMesh(meshFile)
	if mesh == nil {
		return ""
	}
	disk := configstore.In(mesh.DataDir)
	return config.ReadingID(src, mesh.NodeName, disk.ReadAs(), disk.Others()...)
}

// fileReadAs is readAs for a file named by the user, which may be a pipe that can be read only
// once.
func fileReadAs(file, meshFile, nodeID string) string {
	if !isRegularFile(file) {
		return nodeID
	}
	return readAs(config.File(file), meshFile, nodeID)
}

func isRegularFile(file string) bool {
	st, err := os.Stat(file)
	return err == nil && st.Mode().IsRegular()
}

// usualMesh returns the mesh.conf that a daemon uses by default.
func usualMesh() string {
	if _, err := os.Stat(config.DefaultMeshFile); err != nil {
		return ""
	}
	return config.DefaultMeshFile
}
