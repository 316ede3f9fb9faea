package boltfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// TestRevert: whichever page of the last commit is lost, the state before that is there. A page that both have is lost for good.
func TestRevert(t *testing.T) {
	for name, o := range map[string]*bolt.Options{"with a list of free pages": nil, "without": {NoFreelistSync: true}} {
		t.Run(name, func(t *testing.T) {
			path := sample(t, o)
			before, old := read(t, path), must(os.ReadFile(path))
			db, err := bolt.Open(path, 0o600, o)
			if err != nil {
				t.Fatal(err)
			}
			err = db.Update(func(tx *bolt.Tx) error {
				return tx.Bucket([]byte("bucket3")).Bucket([]byte("inner")).Put([]byte("key00001"), []byte("new"))
			})
			if err := errors.Join(err, db.Close()); err != nil {
				t.Fatal(err)
			}
			whole, lost, kept := must(os.ReadFile(path)), 0, 0
			for at := 2 * 4096; at < len(whole); at += 4096 {
				damaged := bytes.Clone(whole)
				clear(damaged[at : at+4096])
				copied := filepath.Join(t.TempDir(), "db")
				if err := os.WriteFile(copied, damaged, 0o600); err != nil {
					t.Fatal(err)
				}
				if Check(copied) == nil {
					continue
				}
				err := Revert(copied, "bucket3", func(map[string][]byte) bool { return true })
				isNew := at >= len(old) || !bytes.Equal(old[at:at+4096], whole[at:at+4096])
				if errors.Is(err, ErrDamaged) && !isNew {
					lost++
					continue
				}
				if err != nil {
					t.Fatalf("page %d: %v", at/4096, err)
				}
				kept++
				if err := Check(copied); err != nil {
					t.Errorf("page %d: reverted: %v", at/4096, err)
				}
				for key, value := range read(t, copied) {
					if before[key] != value {
						t.Errorf("page %d: %s is %.20q, was %.20q", at/4096, key, value, before[key])
					}
				}
			}
			if lost == 0 || kept == 0 {
				t.Errorf("%d pages could be lost, %d could not", kept, lost)
			}
		})
	}
}

func must(data []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return data
}

// TestRevertToTooLittle: a state that will not do leaves the database as it is, for those who read what is left of it.
func TestRevertToTooLittle(t *testing.T) {
	path := sample(t, nil)
	data := must(os.ReadFile(path))
	f, err := open(path)
	if err != nil {
		t.Fatal(err)
	}
	clear(data[int64(f.root.page)*f.pageSize:][:f.pageSize])
	if err := errors.Join(f.Close(), os.WriteFile(path, data, 0o600)); err != nil {
		t.Fatal(err)
	}
	err = Revert(path, "bucket3", func(map[string][]byte) bool { return false })
	if !errors.Is(err, ErrDamaged) || !bytes.Equal(data, must(os.ReadFile(path))) {
		t.Errorf("%v, or it was changed", err)
	}
}
