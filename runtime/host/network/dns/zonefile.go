package dns

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/osfile"
)

// FileName is the name of the zone file in a node's run directory, which is in memory and lasts until the machine is shut down.
const FileName = "names.json"

// ZoneFile writes the names of services to a file, which the server checks at each question. So nobody gets an outdated answer once SetServices has
// returned, and the server goes on when warren exits.
type ZoneFile struct {
	RunDir string
	// Networks returns the networks of tasks and services. Questions for names of their addresses are not forwarded.
	Networks func() []netip.Prefix
	// OnWrite, if set, gets the result each time that the file is replaced.
	OnWrite func(error)

	mu          sync.Mutex
	services    map[string]host.Service // as they were last set
	networks    []netip.Prefix          // in the file
	baseSize    int                     // bytes of the first record; 0 if the content of the file is unknown
	changesSize int                     // bytes of all changes after it
}

var _ host.Services = (*ZoneFile)(nil)

// zoneRecord is a record of the file: the first has all services, each further one replaces or removes some.
type zoneRecord struct {
	Networks []netip.Prefix `json:"networks,omitempty"`
	Services []host.Service `json:"services"`
	Gone     []string       `json:"gone,omitempty"`
}

// SetServices implements host.Services.
func (n *ZoneFile) SetServices(_ context.Context, all []host.Service) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	same := len(all) == len(n.services)
	next := make(map[string]host.Service, len(all))
	for _, s := range all {
		next[s.Name] = s
		same = same && reflect.DeepEqual(n.services[s.Name], s)
	}
	n.services = next
	if same && n.upToDate() {
		return nil
	}
	return n.rewrite()
}

// UpdateServices implements host.Services.
func (n *ZoneFile) UpdateServices(_ context.Context, some []host.Service, gone []string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	change := zoneRecord{Services: []host.Service{}}
	for _, s := range some {
		if !reflect.DeepEqual(n.services[s.Name], s) {
			change.Services = append(change.Services, s)
			n.services[s.Name] = s
		}
	}
	for _, name := range gone {
		if _, ok := n.services[name]; ok {
			change.Gone = append(change.Gone, name)
			delete(n.services, name)
		}
	}
	if !n.upToDate() {
		return n.rewrite()
	}
	if len(change.Services)+len(change.Gone) == 0 {
		return nil
	}
	return n.appendChange(change)
}

// upToDate reports whether the file has everything that was set before.
func (n *ZoneFile) upToDate() bool { return n.baseSize > 0 && slices.Equal(n.networks, n.Networks()) }

// rewrite replaces the file. It does not have to survive a power cut, since the run directory does not either.
func (n *ZoneFile) rewrite() error {
	all := zoneRecord{Networks: n.Networks(), Services: make([]host.Service, 0, len(n.services))}
	for _, s := range n.services {
		all.Services = append(all.Services, s)
	}
	slices.SortFunc(all.Services, func(a, b host.Service) int { return strings.Compare(a.Name, b.Name) })
	n.baseSize, n.changesSize = 0, 0
	data, err := json.Marshal(all)
	if err == nil {
		path := filepath.Join(n.RunDir, FileName)
		err = osfile.Replace(path, data, 0o600)
	}
	if n.OnWrite != nil {
		n.OnWrite(err)
	}
	if err != nil {
		return fmt.Errorf("set names of services: %w", err)
	}
	n.baseSize, n.networks = len(data), all.Networks
	return nil
}

// rewriteBelow is the size up to which the file stays one document, which people can read in a node's debug report.
const rewriteBelow = 64 << 10

// appendChange appends a change, until all changes are as long as the first record: so the amount written is proportional to what changes.
func (n *ZoneFile) appendChange(change zoneRecord) error {
	data, err := json.Marshal(change)
	if err != nil {
		return fmt.Errorf("change names of services: %w", err)
	}
	if n.changesSize += len(data); n.baseSize < rewriteBelow || n.changesSize > n.baseSize {
		return n.rewrite()
	}
	f, err := os.OpenFile(filepath.Join(n.RunDir, FileName), os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = f.Write(data)
		err = errors.Join(err, f.Close())
	}
	if err != nil { // somebody may have removed it
		return n.rewrite()
	}
	return nil
}
