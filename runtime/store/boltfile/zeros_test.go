package boltfile

import (
	"bytes"
	"encoding/binary"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// TestZerosAtTheEnd: keys and values may end with zeros of their own, and with them what a page holds: the revisions by which etcd keeps
// objects do, and the heads of buckets, of which containerd has one for each piece of content. Wherever in a page that end comes to lie,
// the database is whole.
func TestZerosAtTheEnd(t *testing.T) {
	for name, fill := range map[string]func(tx *bolt.Tx, n int) error{
		"revisions": func(tx *bolt.Tx, n int) error {
			b, err := tx.CreateBucketIfNotExists([]byte("key"))
			for i := 0; err == nil && i < 16; i++ { // about one page
				key := append(binary.BigEndian.AppendUint64(nil, uint64(16*n+i+1)), '_', 0, 0, 0, 0, 0, 0, 0, 0)
				if i%3 == 0 {
					key = append(key, 't') // of what was deleted
				}
				err = b.Put(key, bytes.Repeat([]byte("x"), 250))
			}
			return err
		},
		"buckets": func(tx *bolt.Tx, n int) error {
			top, err := tx.CreateBucketIfNotExists([]byte("top"))
			if err != nil {
				return err
			}
			b, err := top.CreateBucketIfNotExists(binary.BigEndian.AppendUint32(nil, uint32(n+1)<<8|1))
			if err == nil {
				_, err = b.CreateBucketIfNotExists([]byte("labels")) // so it has a page of its own
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "db")
			for n := range 64 {
				db, err := bolt.Open(path, 0o600, &bolt.Options{NoSync: true})
				if err != nil {
					t.Fatal(err)
				}
				if err := db.Update(func(tx *bolt.Tx) error { return fill(tx, n) }); err != nil {
					t.Fatal(err)
				}
				if err := db.Close(); err != nil {
					t.Fatal(err)
				}
				if err := Check(path); err != nil {
					t.Fatalf("after %d commits: %v", n+1, err)
				}
			}
		})
	}
}
