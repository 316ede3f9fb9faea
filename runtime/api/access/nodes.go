package access

import (
	"context"
	"crypto/x509"
	"errors"
	"maps"
	"sync"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/cluster/removal"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
)

// Nodes knows the nodes of the cluster and their keys. A certificate is valid for weeks; whether its node still exists, and is still the same
// machine, is looked up here, in memory. Follow keeps it up to date.
type Nodes struct {
	Store store.Store // of the cluster, below admission
	// IsManager reports whether a node is one of those that keep the store.
	IsManager func(name string) bool
	// Contracts are those of the controllers on every node: what workers may write.
	Contracts []control.Contract
	// OnRemoved is called when a node was removed or has another key: connections with other keys are to be closed. It is called in the order
	// of the changes and should be quick.
	OnRemoved func(node, key string)
	// OnMachineChanged is called when Machine returns another machine than before, or a node turns out to be too old.
	OnMachineChanged func(node string)
	// AskRelease returns nil if a node answers, and is not too old.
	AskRelease func(ctx context.Context, node string) error

	reports reports
	unnamed sync.Map // see LastUnnamedCall

	mu        sync.RWMutex
	keys      map[string]string // by node; "" for the first manager, whose key only the authority has certified
	machines  map[string]string // by node, where several machines have its key
	addresses map[string]string // by node, the last of those that are to be managers
	suspects  map[string]bool   // by each node that has reported, whether it may be too old
	record    removal.Record
	feed      *feed // nil until a worker calls
}

// Managers returns the nodes that are to be managers, with the last HOST:PORT of each.
func (n *Nodes) Managers() map[string]string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return maps.Clone(n.addresses)
}

// Machine returns the machine that counts as a node where several have its key, else "".
func (n *Nodes) Machine(node string) string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.machines[node]
}

// certState is what the certificate of a node is worth.
type certState int

const (
	valid     certState = iota
	expired             // may still be renewed
	removed             // the node was removed, or its name now belongs to another machine
	duplicate           // another machine has the same key and counts as the node
)

// state returns what a certificate is worth in the hands of a machine.
func (n *Nodes) state(ctx context.Context, cert *x509.Certificate, machine string) (certState, error) {
	known, err := n.contains(ctx, cert)
	if err != nil || !known {
		return removed, err
	}
	if only := n.Machine(cert.Subject.CommonName); only != "" && only != machine {
		return duplicate, nil
	}
	if pki.Expired(cert) {
		return expired, nil
	}
	return valid, nil
}

// contains reports whether a certificate belongs to a node of the cluster. One that is not in memory is looked up in the store: the node may
// have joined at another manager a moment ago.
func (n *Nodes) contains(ctx context.Context, cert *x509.Certificate) (bool, error) {
	n.mu.RLock()
	key, known := n.keys[cert.Subject.CommonName]
	record := n.record
	n.mu.RUnlock()
	if known && n.accepts(record, key, cert) {
		return true, nil
	}
	o, err := n.Store.Get(ctx, meta.Key{Kind: v1.NodeKind.Name, Name: cert.Subject.CommonName})
	if errors.Is(err, store.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if record, err = removal.Read(ctx, n.Store); err != nil {
		return false, err
	}
	return n.accepts(record, o.(*v1.Node).Status.Identity, cert), nil
}

// accepts reports whether a certificate is that of the node which it names, and which has nodeKey in its status. The first manager has none
// for a moment, since it did not join. Its proof is that it keeps the store.
func (n *Nodes) accepts(record removal.Record, nodeKey string, cert *x509.Certificate) bool {
	name := cert.Subject.CommonName
	if !record.Accepts(name, nodeKey, pki.KeyFingerprint(cert)) {
		return false
	}
	return nodeKey != "" || IsManagerCert(cert) && n.IsManager(name)
}

// KeyMismatch reports whether the store has to refuse a certificate as that of a member: its node has another key, or its key was removed.
// It looks into memory only, since the store itself depends on it. A removed manager passes until it is no longer a member, because the
// others may need its vote for that.
func (n *Nodes) KeyMismatch(cert *x509.Certificate) bool {
	name, key := cert.Subject.CommonName, pki.KeyFingerprint(cert)
	n.mu.RLock()
	nodeKey, isRemoved := n.keys[name], n.record.HasKey(key)
	n.mu.RUnlock()
	return nodeKey != "" && nodeKey != key || isRemoved && !n.IsManager(name)
}

// Follow keeps n as the store is until ctx ends.
func (n *Nodes) Follow(ctx context.Context) {
	store.FollowKinds(ctx, n.Store, []string{v1.AuthorityKind.Name, v1.NodeKind.Name}, retryInterval, func(key meta.Key, o meta.Object) {
		if key.Kind == v1.NodeKind.Name {
			n.set(key.Name, o)
			return
		}
		a, _ := o.(*v1.Authority)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.record = removal.RecordOf(a)
	}, func() {})
	n.mu.RLock()
	defer n.mu.RUnlock()
	if n.feed != nil {
		n.feed.cancel()
	}
}

// set takes the new state of a node, nil for one that was removed.
func (n *Nodes) set(name string, o meta.Object) {
	node, exists := o.(*v1.Node)
	n.mu.Lock()
	oldKey, known := n.keys[name]
	oldMachine := n.machines[name]
	wasSuspect, hasReported := n.suspects[name]
	if n.keys == nil {
		n.keys, n.machines, n.addresses = map[string]string{}, map[string]string{}, map[string]string{}
		n.suspects = map[string]bool{}
	}
	delete(n.keys, name)
	delete(n.machines, name)
	delete(n.addresses, name)
	delete(n.suspects, name)
	key, machine := "", ""
	if exists {
		key, machine = node.Status.Identity, v1.ActiveMachine(node)
		n.keys[name] = key
		if node.Status.Version != "" {
			n.suspects[name] = policy.MayBeTooOld(node)
		}
		if machine != "" {
			n.machines[name] = machine
		}
		if node.Status.Role == v1.RoleManager && node.Spec.Role != v1.RoleWorker && node.Status.Address != "" {
			n.addresses[name] = node.Status.Address
		}
	}
	hasGoneBack := hasReported && !wasSuspect && n.suspects[name]
	n.mu.Unlock()
	if (machine != oldMachine || hasGoneBack) && n.OnMachineChanged != nil {
		n.OnMachineChanged(name)
	}
	if known && (!exists || oldKey != "" && oldKey != key) && n.OnRemoved != nil {
		n.OnRemoved(name, key)
	}
}
