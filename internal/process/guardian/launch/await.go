package launch

import (
	"os"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/mesh/link"
)

const recheckInterval = 2 * time.Second // how often a missing or invalid file is checked again

// await triggers a reload once a file is usable, unless another reload happens first.
func (l *loader) await(file restart.Awaited, mesh *config.Mesh) {
	l.awaited = append(l.awaited, file)
	if l.stopWaiting == nil {
		l.stopWaiting = make(chan struct{})
	}
	stop := l.stopWaiting
	go func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(recheckInterval):
			}
			if file == restart.HostName && !followsHostName(mesh) {
				return
			}
			if l.isUsable(file, mesh) {
				l.reloadAgain()
				return
			}
		}
	}()
}

// awaitNothing cancels all calls of await.
func (l *loader) awaitNothing() {
	if l.stopWaiting != nil {
		close(l.stopWaiting)
	}
	l.stopWaiting, l.awaited = nil, nil
}

// isUsable checks a file. Only the key file and the host name need the mesh.
func (l *loader) isUsable(file restart.Awaited, mesh *config.Mesh) bool {
	switch file {
	case restart.MeshFile:
		_, problems := config.LoadMeshOn(l.host, l.opt.MeshFile)
		return config.Worst(problems) != config.Error
	case restart.KeyFile:
		_, _, err := link.ReadKeyFile(mesh.EncryptKeyFile)
		return err == nil
	case restart.HostName:
		name, err := os.Hostname()
		return err == nil && name != mesh.NodeName
	case restart.ConfigFile:
		_, err := os.Stat(l.opt.ConfigFile)
		return err == nil
	}
	return false
}

// followsHostName reports whether a node is renamed with its host, which lasts until it is a member.
func followsHostName(mesh *config.Mesh) bool {
	return !mesh.Has("node_name") && cluster.KeptName(mesh.DataDir) == ""
}

// awaitOwn lets a member of a mesh run without a configuration file until one appears.
func (l *loader) awaitOwn() {
	if l.isUsable(restart.ConfigFile, nil) {
		return
	}
	l.log.Warn("this node has no configuration yet and holds nothing; write the file, or run `keepmesh config push FILE` on any node", "file", l.opt.ConfigFile)
	l.await(restart.ConfigFile, nil)
}
