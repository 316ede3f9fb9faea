package dns

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
)

// internalDir, in the run directory, has an empty file for the address of each internal task. Their queries are not forwarded: a query
// carries data out of the cluster, too.
const internalDir = "internal"

// SetInternal sets whether an address belongs to an internal task. The server knows it when SetInternal returns.
func SetInternal(runDir string, address netip.Addr, internal bool) (err error) {
	path := filepath.Join(runDir, internalDir, address.String())
	if internal {
		if err = os.MkdirAll(filepath.Dir(path), 0o755); err == nil {
			err = os.WriteFile(path, nil, 0o600)
		}
	} else if err = os.Remove(path); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return fmt.Errorf("tell the name server about an internal task: %w", err)
	}
	return nil
}

// isInternal reports whether a query comes from an internal task.
func (s *Server) isInternal(from netip.Addr) bool {
	_, err := os.Stat(filepath.Join(s.RunDir, internalDir, from.String()))
	return from.IsValid() && err == nil
}
