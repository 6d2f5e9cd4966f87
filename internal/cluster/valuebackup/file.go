package valuebackup

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// header is the first line of the file. One value follows on each further line.
type header struct {
	ClusterName string `json:"cluster_name"`
	ClusterID   string `json:"cluster_id"`
	Revision    uint64 `json:"revision"` // of the store when the copy was made
	// Ancestors are the earlier cluster IDs whose values the store has had. This copy outdates all of theirs.
	Ancestors []string `json:"ancestors,omitempty"`
}

// value is one key of the store.
type value struct {
	Key      string `json:"key"`
	Data     []byte `json:"data"`
	Revision uint64 `json:"revision"` // at which it was set
}

// read returns the file's header, and its values if wantsValues accepts the header.
func read(path string, wantsValues func(header) bool) (h header, values []value, err error) {
	f, err := safepath.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return h, nil, err
	}
	defer f.Close()
	lines := json.NewDecoder(f)
	err = lines.Decode(&h)
	for isWanted := wantsValues(h); err == nil && isWanted && lines.More(); {
		var v value
		err = lines.Decode(&v)
		values = append(values, v)
	}
	if err != nil {
		return h, nil, fmt.Errorf("%s is damaged (%w)", path, err)
	}
	return h, values, nil
}

// write replaces the file. It does not sync, because the store makes a new copy after a crash.
func write(path string, h header, values []value) error {
	if err := safepath.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return safepath.Replace(path, 0o600, func(f *os.File) error {
		buffer := bufio.NewWriter(f)
		lines := json.NewEncoder(buffer)
		_ = lines.Encode(h) // Flush returns the first error
		for _, v := range values {
			_ = lines.Encode(v)
		}
		return buffer.Flush()
	})
}
