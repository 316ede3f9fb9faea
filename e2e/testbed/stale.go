package testbed

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/network/netif"
)

// idPattern matches the results of randomID.
const idPattern = "[0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f][0-9a-f]"

// removeStale removes the networks of dead processes, whose locks the kernel has released.
func removeStale() error {
	dirs, err := filepath.Glob(dirPrefix + idPattern)
	if err != nil {
		return err
	}
	var errs []error
	for _, dir := range dirs {
		lock, err := lockDir(dir)
		switch {
		case err == nil:
			errs = append(errs, staleNetwork(dir, lock).Close())
		case !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, os.ErrNotExist): // neither alive nor being removed by another process
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, removeStaleNamespaces())...)
}

// staleNetwork returns what can still be seen of the network in dir.
func staleNetwork(dir string, lock *os.File) *Network {
	b := &Network{ID: strings.TrimPrefix(dir, dirPrefix), dir: dir, lock: lock}
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			b.hosts = append(b.hosts, newHost(b, e.Name()))
		}
	}
	return b
}

// removeStaleNamespaces removes namespaces whose network has no directory.
func removeStaleNamespaces() error {
	paths, err := filepath.Glob(nsPrefix + idPattern + "-*")
	if err != nil {
		return err
	}
	var errs []error
	for _, path := range paths {
		id, _, _ := strings.Cut(strings.TrimPrefix(path, nsPrefix), "-")
		if _, err := os.Stat(dirPrefix + id); errors.Is(err, os.ErrNotExist) {
			errs = append(errs, netif.RemoveNamespace(path))
		}
	}
	return errors.Join(errs...)
}
