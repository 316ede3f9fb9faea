package boltfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"

	"warren.io/warren/runtime/store/durable"
)

// DamagedSuffix is added to the name of a damaged database when it is replaced.
const DamagedSuffix = ".damaged"

// Rebuild replaces a damaged database by a new one with everything that can be read of it. It returns the number of entries.
func Rebuild(path string) (entries int, err error) {
	fresh := path + ".new"
	if err := os.Remove(fresh); err != nil && !errors.Is(err, os.ErrNotExist) {
		return 0, err
	}
	if entries, err = copyReadable(path, fresh); err == nil {
		err = Replace(path, fresh)
	}
	if err != nil {
		return 0, fmt.Errorf("rescue %s: %w", path, errors.Join(err, os.RemoveAll(fresh)))
	}
	return entries, nil
}

// Replace replaces a damaged database, and keeps it beside the new one. A power cut leaves either in its place.
func Replace(path, fresh string) error {
	if err := os.RemoveAll(path + DamagedSuffix); err != nil {
		return err
	}
	if err := os.Link(path, path+DamagedSuffix); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := os.Rename(fresh, path); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}

// copyReadable copies everything readable of a database into a new one.
func copyReadable(path, fresh string) (entries int, err error) {
	f, err := open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	db, err := bolt.Open(fresh, 0o600, &bolt.Options{Timeout: time.Second, NoStatistics: true, NoSync: true})
	if err != nil {
		return 0, err
	}
	err = db.Update(func(tx *bolt.Tx) error {
		var failed error
		if f.pages > 0 {
			f.walk(f.root, span{}, copier(tx, &entries, &failed))
		}
		return failed
	})
	if err == nil {
		err = db.Sync()
	}
	return entries, errors.Join(err, db.Close())
}

// Bucket has what can be read of a bucket.
type Bucket struct {
	Entries map[string][]byte
	Buckets map[string]*Bucket
}

// At returns a nested bucket, which is empty if it does not exist.
func (b *Bucket) At(path ...string) *Bucket {
	for _, name := range path {
		if b = b.Buckets[name]; b == nil {
			return &Bucket{}
		}
	}
	return b
}

// Read returns everything readable of a database, damaged or not, and nothing if it does not exist.
func Read(path string) (*Bucket, error) {
	all := &Bucket{}
	f, err := open(path)
	if errors.Is(err, os.ErrNotExist) {
		return all, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if f.pages > 0 {
		f.walk(f.root, span{}, all.fill())
	}
	return all, nil
}

func (b *Bucket) fill() visitor {
	b.Entries, b.Buckets = map[string][]byte{}, map[string]*Bucket{}
	return visitor{
		entry: func(key, value []byte) { b.Entries[string(key)] = value },
		bucket: func(name []byte, _ uint64) visitor {
			inner := &Bucket{}
			b.Buckets[string(name)] = inner
			return inner.fill()
		},
	}
}

// bucketCreator is a bucket, or a transaction, which has only buckets.
type bucketCreator interface {
	CreateBucketIfNotExists(name []byte) (*bolt.Bucket, error)
}

// copier copies into a bucket. After an error it does nothing.
func copier(to bucketCreator, entries *int, failed *error) visitor {
	v := visitor{bucket: func(name []byte, sequence uint64) visitor {
		if *failed != nil {
			return visitor{}
		}
		inner, err := to.CreateBucketIfNotExists(name)
		if err == nil {
			err = inner.SetSequence(sequence)
		}
		if err != nil {
			*failed = err
			return visitor{}
		}
		return copier(inner, entries, failed)
	}}
	if b, ok := to.(*bolt.Bucket); ok {
		v.entry = func(key, value []byte) {
			if *failed == nil {
				*failed = b.Put(key, value)
				*entries++
			}
		}
	}
	return v
}
