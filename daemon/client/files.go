package client

import "context"

// NodeFiles says which files a running daemon uses. They may differ from what mesh.conf says now.
type NodeFiles struct {
	PID      int    `json:"pid"`                 // of the main process, in the daemon's pid namespace
	OwnFile  string `json:"own_file"`            // keepalived.conf, which may not exist
	NodeID   string `json:"node_id"`             // selects the @id lines
	MeshFile string `json:"mesh_file,omitempty"` // may not exist; empty if the daemon reads none
	// Cluster, DataDir and KeyFile are the active settings of mesh.conf. They are empty without a cluster.
	Cluster string `json:"cluster,omitempty"`
	DataDir string `json:"data_dir,omitempty"`
	KeyFile string `json:"key_file,omitempty"`
}

// Files returns the files that the daemon uses.
func (c *Client) Files(ctx context.Context) (NodeFiles, error) {
	return get[NodeFiles](ctx, c, "/v1/cluster/files", nil)
}
