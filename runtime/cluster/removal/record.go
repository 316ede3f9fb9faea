// Package removal makes the removal of a node final. It keeps a record of removed keys, and decides with it whether a
// key belongs to a node. Store keeps those keys out of the Nodes, so that a worker, which has no record, can go by these.
package removal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// annotation holds the record in the Authority, which no user can write. Each line has the name of a node and,
// unless it had none, its key.
const annotation = "warren.io/removed-nodes"

// maxEntries keeps the record below 64 KiB. Beyond it the oldest entries go, whose keys are still in no Node.
const maxEntries = 400

var authorityKey = meta.Key{Kind: v1.AuthorityKind.Name, Name: v1.AuthorityName}

// Record lists the removed nodes, oldest first.
type Record []entry

type entry struct{ name, key string }

// RecordOf returns the record in the Authority, which may be nil.
func RecordOf(a *v1.Authority) Record {
	if a == nil {
		return nil
	}
	var r Record
	for line := range strings.Lines(a.Metadata.Annotations[annotation]) {
		name, key, _ := strings.Cut(strings.TrimSpace(line), " ")
		r = append(r, entry{name, key})
	}
	return r
}

// Read returns the record in a manager's store.
func Read(ctx context.Context, s store.Store) (Record, error) {
	a, err := readAuthority(ctx, s)
	return RecordOf(a), err
}

// readAuthority returns nil for a cluster that has never had a port.
func readAuthority(ctx context.Context, s store.Store) (*v1.Authority, error) {
	o, err := s.Get(ctx, authorityKey)
	if errors.Is(err, store.ErrNotFound) {
		return nil, nil
	}
	a, _ := o.(*v1.Authority)
	return a, err
}

// HasKey reports whether a key was removed, under whatever name.
func (r Record) HasKey(key string) bool {
	return key != "" && slices.ContainsFunc(r, func(e entry) bool { return e.key == key })
}

// Bars reports whether a Node with this name and key would bring back a removed machine. A machine that joins has a key
// from the start, so a Node without one can only come from the agent of the manager that had the name.
func (r Record) Bars(name, nodeKey string) bool {
	if nodeKey == "" {
		return slices.ContainsFunc(r, func(e entry) bool { return e.name == name })
	}
	return r.HasKey(nodeKey)
}

// Accepts reports whether the holder of a key is the node of this name, which has nodeKey in its status. If that is
// empty, the caller has to know by other means that the holder is the first manager.
func (r Record) Accepts(name, nodeKey, key string) bool {
	if nodeKey != "" && nodeKey != key {
		return false
	}
	return !r.HasKey(key) && !r.Bars(name, nodeKey)
}

// CheckPeer fails unless the holder of a key is a node in the store of a manager, or in the cache of a worker.
// Where that has no key for the node, the name has to do.
func CheckPeer(ctx context.Context, s store.Store, name, key string) error {
	o, err := s.Get(ctx, nodeKey(name))
	if err != nil {
		return fmt.Errorf("look up node %s: %w", name, err)
	}
	record, err := Read(ctx, s)
	if err != nil {
		return err
	}
	if !record.Accepts(name, o.(*v1.Node).Status.Identity, key) {
		return fmt.Errorf("%w: this key of node %s was removed", store.ErrForbidden, name)
	}
	return nil
}

// with returns the record with a further node.
func (r Record) with(n *v1.Node) Record {
	added := entry{n.Metadata.Name, n.Status.Identity}
	r = append(slices.DeleteFunc(slices.Clone(r), func(e entry) bool { return e == added }), added)
	return r[max(0, len(r)-maxEntries):]
}

// storedIn returns a copy of the Authority with this record.
func (r Record) storedIn(a *v1.Authority) *v1.Authority {
	lines := make([]string, len(r))
	for i, e := range r {
		lines[i] = strings.TrimSpace(e.name + " " + e.key)
	}
	a = meta.CloneOf(a)
	a.Metadata.Annotate(annotation, strings.Join(lines, "\n"))
	return a
}

// Recovered returns the objects with which a node begins a recovered store. If they have no Node of its name, it has to
// register, so the record forgets that name.
func Recovered(objects []meta.Object, node string) []meta.Object {
	index := func(key meta.Key) int {
		return slices.IndexFunc(objects, func(o meta.Object) bool { return o.Key() == key })
	}
	at := index(authorityKey)
	if at < 0 || index(nodeKey(node)) >= 0 {
		return objects
	}
	a := objects[at].(*v1.Authority)
	objects = slices.Clone(objects)
	objects[at] = slices.DeleteFunc(RecordOf(a), func(e entry) bool { return e.name == node }).storedIn(a)
	return objects
}

func nodeKey(name string) meta.Key { return meta.Key{Kind: v1.NodeKind.Name, Name: name} }
