package repair

import (
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/core/metadata/boltutil"
	"github.com/containerd/containerd/v2/core/snapshots"
	bolt "go.etcd.io/bbolt"

	"warren.io/warren/runtime/host/images"
)

// writeSnapshots writes records of snapshots in containerd's own format, which the comment of its package metadata describes: it has no function to
// adopt what a snapshotter has. The snapshotter names them NAMESPACE/NUMBER/NAME.
func (b *builder) writeSnapshots(tx *bolt.Tx, all []snapshots.Info) error {
	top, err := nested(tx.Bucket([]byte("v1")), b.Namespace, "snapshots", images.Snapshotter)
	if err != nil {
		return err
	}
	for _, s := range all {
		name, number := b.split(s.Name)
		if name == "" {
			continue
		}
		if number > top.Sequence() {
			if err := top.SetSequence(number); err != nil {
				return err
			}
		}
		own, err := nested(top, name)
		if err == nil {
			err = own.Put([]byte("name"), []byte(s.Name))
		}
		if err == nil {
			err = boltutil.WriteTimestamps(own, s.Created, s.Updated)
		}
		if parent, _ := b.split(s.Parent); err == nil && parent != "" {
			err = link(top, own, name, parent)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// link makes one snapshot the child of another.
func link(top, own *bolt.Bucket, name, parent string) error {
	if err := own.Put([]byte("parent"), []byte(parent)); err != nil {
		return err
	}
	children, err := nested(top, parent, "children")
	if err != nil {
		return err
	}
	return children.Put([]byte(name), nil)
}

// split returns the name and number of a snapshot, or "" if it is of another namespace.
func (b *builder) split(backend string) (name string, number uint64) {
	parts := strings.SplitN(backend, "/", 3)
	if len(parts) != 3 || parts[0] != b.Namespace {
		return "", 0
	}
	number, _ = strconv.ParseUint(parts[1], 10, 64)
	return parts[2], number
}

func nested(b *bolt.Bucket, path ...string) (_ *bolt.Bucket, err error) {
	for _, name := range path {
		if b, err = b.CreateBucketIfNotExists([]byte(name)); err != nil {
			return nil, err
		}
	}
	return b, nil
}
