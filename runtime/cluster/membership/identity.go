package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store/durable"
)

// Identity is what a node knows about itself without its store. It is kept in DATA_DIR/node.json.
type Identity struct {
	Name    string `json:"name"`
	Cluster string `json:"cluster,omitempty"` // ID; empty until the node has belonged to one
	// Epoch is the revision at which the store of this node was last recovered. A store at a lower one is from before that.
	Epoch int64 `json:"epoch,omitempty"`
	// TakeoverEpoch equals Epoch if that recovery was a takeover.
	TakeoverEpoch int64 `json:"takeoverEpoch,omitempty"`
	// Hold keeps running tasks that the recovered store does not know, until the operator decides.
	Hold bool `json:"hold,omitempty"`
	// Leases is how long tasks may go on writing on servers with a lease from before the recovery, counted from the next start.
	Leases meta.Duration `json:"leases,omitempty"`
	// Role is worker for a node that has joined as one, empty for a manager.
	Role v1.Role `json:"role,omitempty"`
	// Managers are the addresses of the managers; for a manager, those of the others.
	Managers []string `json:"managers,omitempty"`
	// JoinedThrough is the IP:PORT of the manager that admitted this node. Tunnels prefer its network.
	JoinedThrough string `json:"joinedThrough,omitempty"`
	// Standbys are the addresses of the other managers that have no vote. One of them may have taken over.
	Standbys []string `json:"standbys,omitempty"`
	// TakingOver is set while the store of a takeover is complete, but not in its place yet.
	TakingOver bool `json:"takingOver,omitempty"`
	// Primary is set while this manager has a volume with a standby.
	Primary bool `json:"primary,omitempty"`
	// Superseded is set while such a manager has stepped down, and has yet to stop its tasks.
	Superseded bool `json:"superseded,omitempty"`
	// Sought are the addresses at which the operator said that managers are, until one is found there.
	Sought []string `json:"sought,omitempty"`
	// Listen and Advertise are the flags that the node was given, for a start without them.
	Listen    string `json:"listen,omitempty"`
	Advertise string `json:"advertise,omitempty"`
	// Address is the last one that the node has detected itself: a machine may start before it has one.
	Address string `json:"address,omitempty"`
	// Link is the network interface that the node belongs to. If its address changes, the node follows.
	Link string `json:"link,omitempty"`
	// LinkAddress is the last IP address on Link of a node that listens on all addresses. Address may be on another link.
	LinkAddress netip.Addr `json:"linkAddress,omitzero"`
	// Hardware is the machine that the node was set up on.
	Hardware Hardware `json:"hardware,omitzero"`
	// Succession is set if this machine has replaced another.
	Succession *pki.SuccessionNotice `json:"succession,omitempty"`
	// Origin is set if the store of this manager is known to come from a recovery.
	Origin Origin `json:"origin,omitzero"`
	// ReplacedAt is the epoch of the machine that has replaced this one.
	ReplacedAt int64 `json:"replacedAt,omitempty"`
	// SuccessorRestored is pki.SuccessionNotice.Restored of that machine.
	SuccessorRestored int64 `json:"successorRestored,omitempty"`
}

// IsWorker reports whether the node has no store of its own.
func (id *Identity) IsWorker() bool { return id.Role == v1.RoleWorker }

// IsReplaced reports whether the node has stood down. Only a recovery on this machine ends that, by its later epoch.
func (id *Identity) IsReplaced() bool { return id.Epoch < id.ReplacedAt }

// IdentityFile is the file of an identity; a data directory is known by it. The copy replaces it if a bad disk loses or damages it: a node
// without an identity would begin a cluster of its own, and its tasks would belong to nobody.
const (
	IdentityFile = "node.json"
	identityCopy = "node.copy.json"
)

// ReadIdentity reads the identity in a data directory. The error is fs.ErrNotExist if there is none.
func ReadIdentity(dir string) (Identity, error) {
	id, err := readFile(filepath.Join(dir, IdentityFile))
	if err == nil {
		return id, nil
	}
	copied, copyErr := readFile(filepath.Join(dir, identityCopy))
	if copyErr == nil || errors.Is(err, fs.ErrNotExist) {
		return copied, copyErr
	}
	return id, err
}

func readFile(path string) (id Identity, err error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return id, fmt.Errorf("read identity of this node: %w", err)
	}
	if err := json.Unmarshal(data, &id); err != nil || id.Name == "" {
		return id, fmt.Errorf("read identity of this node: %s is damaged; restore it as {\"name\": NAME, \"cluster\": ID}, of a worker with \"role\": \"worker\", \"managers\": [\"HOST:PORT\"], or run warren reset", path)
	}
	return id, nil
}

// CheckNode returns nil if a directory is the data directory of a node, in whatever state.
func CheckNode(dir string) error {
	_, err := os.Stat(filepath.Join(dir, IdentityFile))
	if _, copyErr := os.Stat(filepath.Join(dir, identityCopy)); copyErr == nil {
		return nil
	}
	return err
}

// Save writes the identity. A power cut leaves the old or the new one.
func (id Identity) Save(dir string) error {
	data, err := json.Marshal(id)
	if err == nil {
		data = append(data, '\n')
		err = errors.Join(durable.Write(filepath.Join(dir, IdentityFile), data), durable.Write(filepath.Join(dir, identityCopy), data))
	}
	if err != nil {
		return fmt.Errorf("write identity of this node: %w", err)
	}
	return nil
}

// loadIdentity reads the identity in a directory, or makes one. A node keeps its name for life.
func loadIdentity(dir, name string) (Identity, error) {
	id, err := ReadIdentity(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if id.Name = name; name == "" {
			id.Name = defaultName()
		}
		return id, id.Save(dir)
	case err != nil:
		return id, err
	case name != "" && name != id.Name:
		return id, fmt.Errorf("--node-name %s: this node has been named %s since its first start; leave the flag out, or use another --data-dir", name, id.Name)
	}
	for _, file := range []string{IdentityFile, identityCopy} {
		if saved, err := readFile(filepath.Join(dir, file)); err != nil || !reflect.DeepEqual(saved, id) {
			_ = id.Save(dir) // a kill between the two leaves an old copy; a full disk does not keep the node from starting
			break
		}
	}
	return id, nil
}

var notInNames = regexp.MustCompile(`[^a-z0-9.-]+`)

// defaultName returns a node name made from the host name.
func defaultName() string {
	h, err := os.Hostname()
	if n := strings.Trim(notInNames.ReplaceAllString(strings.ToLower(h), "-"), "-."); err == nil && meta.CheckName(n) == "" {
		return n
	}
	return "node"
}

// Self is the running node. Name, Cluster and the addresses are set while it starts, before others read them.
type Self struct {
	DataDir string
	Name    string
	Cluster string // ID
	// Listen is where this node serves its API, Advertise where other machines reach it; "" for none.
	Listen, Advertise string
	// Locate records both in an identity.
	Locate func(*Identity)

	worker atomic.Bool // the API asks for it while the node starts
	mu     sync.Mutex
	id     Identity
}

// Load reads the identity of the node, or makes one.
func (s *Self) Load(name string) error {
	id, err := loadIdentity(s.DataDir, name)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Name, s.Cluster, s.id = id.Name, id.Cluster, id
	s.worker.Store(id.IsWorker())
	return nil
}

// IsWorker reports whether this process runs a worker. A change of the role needs another process.
func (s *Self) IsWorker() bool { return s.worker.Load() }

// Role returns the role of the node in this process.
func (s *Self) Role() v1.Role {
	if s.IsWorker() {
		return v1.RoleWorker
	}
	return v1.RoleManager
}

// HasPeers reports whether this manager has others, or can get some.
func (s *Self) HasPeers() bool { return s.Listen != "" && s.Advertise != "" }

// KeysDir returns the directory of the node's keys.
func (s *Self) KeysDir() string { return filepath.Join(s.DataDir, "keys") }

func (s *Self) etcdDir() string { return filepath.Join(s.DataDir, "etcd") }

// Identity returns the identity. Its slices must not be changed.
func (s *Self) Identity() Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id
}

// Update changes the identity on disk, then in memory. It writes nothing if nothing changes. The function must replace slices, not change them.
func (s *Self) Update(change func(*Identity)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := s.id
	if change(&id); reflect.DeepEqual(id, s.id) {
		return nil
	}
	if err := id.Save(s.DataDir); err != nil {
		return err
	}
	if s.id = id; s.Cluster != id.Cluster {
		s.Cluster = id.Cluster
	}
	return nil
}

// SaveAddress records where this manager listens, for a start without the flags: the other nodes would not find it.
func (s *Self) SaveAddress() error { return s.Update(s.Locate) }

// ErrLocked means that another process uses a directory.
var ErrLocked = errors.New("another warren is using it")

// LockFile is the lock in the data directory and in the run directory. Waiting for the latter is waiting for the process.
const LockFile = "lock"

const (
	lockTimeout = 2 * time.Second // a killed process holds its locks until the kernel has cleaned up
	lockRetry   = 50 * time.Millisecond
)

// LockDir keeps other processes out of a directory, which it makes if necessary. The lock ends with the process.
func LockDir(dir string, mode os.FileMode) (*os.File, error) {
	if err := os.MkdirAll(dir, mode); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(dir, LockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(lockTimeout); ; <-time.After(lockRetry) { // a blocking flock would have no timeout
		if err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err == nil {
			return f, nil
		}
		if time.Now().After(deadline) {
			return nil, errors.Join(fmt.Errorf("directory %s: %w", dir, ErrLocked), f.Close())
		}
	}
}

// BackupEpoch returns the lowest epoch that the cluster's backups may have. A takeover continues the site, so it
// asks for no new one.
func (id Identity) BackupEpoch() int64 {
	if id.Epoch == id.TakeoverEpoch {
		return 0
	}
	return id.Epoch
}
