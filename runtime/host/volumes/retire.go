package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"warren.io/warren/runtime/host"
)

// startRetire removes the data of a volume in the background, once.
func (k *Store) startRetire(v host.Volume, x *volume) host.VolumeState {
	k.mu.Lock()
	defer k.mu.Unlock()
	if x.ending || x.end.Ended {
		return x.end
	}
	x.ending = true
	go func() {
		s := host.VolumeState{Ended: true}
		retire := func() (err error) {
			x.mu.Lock() // not while it waits for room: a start that has the room may wait for this lock
			defer x.mu.Unlock()
			x.cancelReads()
			s.Kept, err = k.retire(v)
			return err
		}
		err := retire()
		if err != nil && k.RetryWithRoom != nil {
			err = k.RetryWithRoom(retire)
		}
		if err != nil {
			s = host.VolumeState{Problem: err.Error()}
		}
		k.mu.Lock()
		news := x.end != s // a failure is retried at the next call, not at once
		x.ending, x.end = false, s
		k.mu.Unlock()
		if news {
			k.Notify()
		}
	}()
	return x.end
}

// retire removes the data from use by one rename, and returns where it is retained. It may be repeated.
func (k *Store) retire(v host.Volume) (string, error) {
	if err := k.removeAll(newPrefix + v.ID()); err != nil { // of an interrupted create
		return "", err
	}
	if err := k.installCopy(v.ID()); err != nil { // it may just have come from another node
		return "", err
	}
	from, name := k.find(v.ID()), filepath.Join(keptDir, v.ID())
	keep := v.Ends != host.RemoveData
	if keep {
		k.storeRecords(v)
	} else {
		name = removedPrefix + v.ID()
	}
	if _, err := os.Stat(from); err == nil {
		if err := k.rename(from, name); err != nil {
			return "", fmt.Errorf("retire the data: %w", err)
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	to := k.find(name)
	if err := errors.Join(clearLimit(filepath.Join(to, contentDir)), k.forgetStandby(v.ID())); err != nil {
		return "", err
	}
	if !keep {
		return "", errors.Join(k.removeSnapshots(v.ID()), RemoveAll(to))
	}
	if _, err := os.Stat(to); err != nil {
		return "", nil
	}
	return to, nil
}
