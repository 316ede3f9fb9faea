package boltfile

import (
	"errors"
	"fmt"
	"os"
)

// Revert undoes the last commit of a damaged database, if the state before it is intact and good enough. Otherwise it returns ErrDamaged. A
// disk that confirms writes too early loses the newest pages in a power cut. Those of the previous commit are still there, since bbolt does
// not reuse them in the next one. It is for callers that have a log of the last commit: will gets the entries of one bucket as they were
// before, and reports whether the log has everything since then. The last commit may be the only one.
func Revert(path, bucket string, will func(entries map[string][]byte) bool) error {
	now, err := open(path)
	if err != nil {
		return err
	}
	defer now.Close()
	if now.tx == 0 {
		return now.damage
	}
	was, err := openBefore(path, now.tx)
	if err != nil {
		return err
	}
	defer was.Close()
	entries := map[string][]byte{}
	if was.damage == nil {
		was.walk(was.root, span{}, visitor{bucket: func(name []byte, _ uint64) (v visitor) {
			if string(name) == bucket {
				v.entry = func(key, value []byte) { entries[string(key)] = value }
			}
			return v
		}})
		was.checkFreelist()
	}
	if was.damage == nil && !will(entries) {
		was.fail("more than the last commit is missing")
	}
	if was.damage != nil {
		return fmt.Errorf("also damaged before its last commit: %w", was.damage)
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, metaSize), now.head+headSize)
	return errors.Join(err, f.Sync(), f.Close())
}
