package boltfile

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"
)

// content is what a database holds: the values by the path of their key.
type content map[string]string

func read(t *testing.T, path string) content {
	t.Helper()
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	all := content{}
	var list func(prefix string, b *bolt.Bucket) error
	list = func(prefix string, b *bolt.Bucket) error {
		all[prefix] = fmt.Sprint(b.Sequence())
		return b.ForEach(func(k, v []byte) error {
			if v == nil {
				return list(prefix+"/"+string(k), b.Bucket(k))
			}
			all[prefix+"/"+string(k)] = string(v)
			return nil
		})
	}
	err = db.View(func(tx *bolt.Tx) error {
		for err := range tx.Check() {
			if !strings.Contains(err.Error(), "Page expected to be: 1,") && !strings.Contains(err.Error(), "page 0: ") { // the older head is of no use
				t.Error(err)
			}
		}
		return tx.ForEach(func(name []byte, b *bolt.Bucket) error { return list(string(name), b) })
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// sample makes a database with small and large buckets, values longer than a page, and pages that are free.
func sample(t *testing.T, o *bolt.Options) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	db, err := bolt.Open(path, 0o600, o)
	if err != nil {
		t.Fatal(err)
	}
	for round := range 3 {
		err := db.Update(func(tx *bolt.Tx) error {
			for b := range 4 {
				top, err := tx.CreateBucketIfNotExists(fmt.Appendf(nil, "bucket%d", b))
				if err != nil {
					return err
				}
				inner, err := top.CreateBucketIfNotExists([]byte("inner"))
				if err != nil {
					return err
				}
				if _, err := inner.NextSequence(); err != nil {
					return err
				}
				for i := range b * b * 8 {
					value := strings.Repeat(fmt.Sprintf("%d.%d ", round, i), 1+i%7*i)
					if i == 20 {
						value = strings.Repeat(value, 20)
					}
					if err := inner.Put(fmt.Appendf(nil, "key%05d", i), []byte(value)); err != nil {
						return err
					}
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestWholeDatabase(t *testing.T) {
	for _, o := range []*bolt.Options{nil, {NoFreelistSync: true, FreelistType: bolt.FreelistMapType}, {PageSize: 16384}} {
		path := sample(t, o)
		want := read(t, path)
		if err := Check(path); err != nil {
			t.Errorf("%+v: %v", o, err)
		}
		if n, err := Rebuild(path); err != nil || n == 0 {
			t.Errorf("%d entries, %v", n, err)
		}
		if got := read(t, path); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%d entries are rescued, want %d", len(got), len(want))
		}
	}
	if err := Check(filepath.Join(t.TempDir(), "none")); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

// Whatever a disk loses, what Check passes bbolt can read, and what is rescued is a part of what was there.
func TestDamagedDatabase(t *testing.T) {
	path := sample(t, nil)
	want := read(t, path)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	damages := map[string][]byte{"emptied": {}, "only zeros": make([]byte, len(data))}
	for i := 0; i < len(data)/4096; i++ {
		zeroed := append([]byte(nil), data...)
		clear(zeroed[i*4096:][:4096])
		damages[fmt.Sprintf("page %d zeroed", i)] = zeroed
		if i%8 == 0 {
			damages[fmt.Sprintf("cut off at page %d", i)] = data[:i*4096+100]
		}
		torn := append([]byte(nil), data...)
		clear(torn[i*4096+rand.IntN(8)*512:][:512])
		damages[fmt.Sprintf("sector of page %d zeroed", i)] = torn
	}
	found, most := 0, 0
	for what, damaged := range damages {
		file := filepath.Join(t.TempDir(), "db")
		if err := os.WriteFile(file, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := Check(file); err == nil { // a free page, or the older of the first two
			if got := read(t, file); len(got) != len(want) && !strings.HasPrefix(what, "page 0") && !strings.HasPrefix(what, "page 1 ") {
				t.Errorf("%s: it counts as whole and has %d entries of %d", what, len(got), len(want))
			}
			continue
		} else if !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", what, err)
		}
		found++
		if _, err := Rebuild(file); err != nil {
			t.Errorf("%s: %v", what, err)
			continue
		}
		got := read(t, file)
		for k, v := range got {
			if want[k] != v {
				t.Errorf("%s: %s is %.20q, want %.20q", what, k, v, want[k])
			}
		}
		most = max(most, len(got))
		if aside, err := os.ReadFile(file + DamagedSuffix); err != nil || len(aside) != len(damaged) {
			t.Errorf("%s: the damaged one was not kept: %v", what, err)
		}
	}
	t.Logf("%d of %d damages matter; of %d entries at best %d were rescued", found, len(damages), len(want), most)
	if most < len(want)*3/4 {
		t.Errorf("of %d entries at best %d are rescued", len(want), most)
	}
}

// TestPageOfBefore: a page that the disk did not write is whole, and holds what was there before: keys of another part.
func TestPageOfBefore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db, err := bolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = db.Update(func(tx *bolt.Tx) error {
		b, err := tx.CreateBucket([]byte("bucket"))
		for i := 0; i < 2000 && err == nil; i++ {
			err = b.Put(fmt.Appendf(nil, "key%05d", i), []byte("value"))
		}
		return err
	})
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	want, data := read(t, path), must(os.ReadFile(path))
	var leaves []int
	for at := 2 * 4096; at < len(data); at += 4096 {
		if order.Uint16(data[at+8:]) == leafPage && order.Uint16(data[at+10:]) > 1 {
			leaves = append(leaves, at)
		}
	}
	for i, at := range leaves {
		damaged := bytes.Clone(data)
		copy(damaged[at+8:at+4096], data[leaves[(i+1)%len(leaves)]+8:])
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := Check(path); !errors.Is(err, ErrDamaged) {
			t.Errorf("page %d holds what another did: %v", at/4096, err)
		}
		if _, err := Rebuild(path); err != nil {
			t.Error(err)
		}
		if got := read(t, path); len(got) < len(want)/2 || len(got) >= len(want) {
			t.Errorf("page %d: %d entries of %d are rescued", at/4096, len(got), len(want))
		}
	}
	if len(leaves) < 3 {
		t.Errorf("it has %d leaves only", len(leaves))
	}
}
