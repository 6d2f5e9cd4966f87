package leave

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/keepmesh/keepmesh/cmd/keepmesh/internal/export"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/internal/util/setaside"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
)

// Retire sets the files of a stopped node aside. mesh.conf comes last, so that a start after any earlier
// step runs the node as a removed one. needsOwnFile leaves an empty keepalived.conf instead of none.
func (h *Host) Retire(w io.Writer, needsOwnFile bool) error {
	served := h.Served()
	err := safepath.MkdirAll(h.Mesh.DataDir, 0o700)
	if err == nil {
		err = cluster.RecordDeparture(h.Mesh.DataDir, h.Mesh.ClusterName, served)
	}
	if err == nil && h.OwnFileCompetes(served) {
		err = moveAside(w, h.OwnFile)
	}
	if err == nil && needsOwnFile && !setaside.Exists(h.OwnFile) {
		err = h.WriteOwnFile(w, "")
	}
	if err == nil {
		err = h.SetStateAside(w)
	}
	if err == nil {
		err = h.SetMeshFileAside(w)
	}
	return err
}

// SetStateAside sets the key and the state aside. No session may use them.
func (h *Host) SetStateAside(w io.Writer) error {
	if err := h.setKeyAside(w); err != nil {
		return err
	}
	hadState := cluster.HasState(h.Mesh.DataDir)
	if err := cluster.SetStateAside(h.Mesh.DataDir); err != nil || !hadState {
		return err
	}
	fmt.Fprintf(w, "the cluster's state in %s is set aside as *.former\n", termtext.Line(h.Mesh.DataDir))
	return nil
}

// setKeyAside accepts a key that cannot be moved, such as a mounted secret.
func (h *Host) setKeyAside(w io.Writer) error {
	if h.KeyFile != "" {
		if err := moveAside(w, h.KeyFile); !errors.Is(err, syscall.EROFS) && !errors.Is(err, syscall.EBUSY) {
			return err
		}
	}
	if h.Mesh.EncryptKeyFile != "" {
		fmt.Fprintf(w, "warning: the cluster key stays in %s; remove it yourself\n", termtext.Line(h.Mesh.EncryptKeyFile))
	}
	return nil
}

// SetMeshFileAside also deletes the record of the fencing policy, with which a missing mesh.conf is damage.
func (h *Host) SetMeshFileAside(w io.Writer) error {
	if err := h.fences().Remove(); err != nil {
		return err
	}
	return moveAside(w, h.MeshFile)
}

// WriteOwnFile replaces keepalived.conf or the target of that link, and keeps the previous one.
func (h *Host) WriteOwnFile(w io.Writer, text string) error {
	if previous, err := os.ReadFile(h.OwnFile); err == nil && string(previous) == text {
		return nil
	}
	_, err := export.File{Path: h.OwnFile, Copy: setaside.Next(h.OwnFile), Group: &h.DaemonGroup}.Write(w, []byte(text))
	return err
}

func moveAside(w io.Writer, path string) error {
	target, err := setaside.Move(path)
	if target != "" {
		fmt.Fprintf(w, "%s is now %s\n", termtext.Line(path), termtext.Line(filepath.Base(target)))
	}
	return err
}
