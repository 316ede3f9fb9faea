package agent

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/host/machine/reserve"
	"warren.io/warren/runtime/store/durable"
)

// This file keeps records in a directory, one file each.

const ledgerSuffix = ".json"

// recordRoom is enough for a record, and for what a file system needs to create it.
const recordRoom = 1 << 20

// ledgerDir implements host.Ledger. The directory is created with the first record.
type ledgerDir struct {
	Path string
	Log  logr.Logger
	// Reserve, if set, lends the room for a record on a full disk. Save then waits for other loans, which a
	// controller must not do.
	Reserve *reserve.Reserve
	// MakeRoom frees some space if that is not enough, and reports whether it could. Any task may take that space.
	MakeRoom func() bool
}

// Load implements host.Ledger.
func (d ledgerDir) Load() map[string][]byte {
	all := map[string][]byte{}
	files, err := os.ReadDir(d.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.Log.Error(err, "cannot read the records")
	}
	for _, f := range files {
		name, ok := strings.CutSuffix(f.Name(), ledgerSuffix)
		if !ok {
			continue
		}
		if data, err := os.ReadFile(filepath.Join(d.Path, f.Name())); err != nil {
			d.Log.Error(err, "skipping an unreadable record")
		} else {
			all[name] = data
		}
	}
	return all
}

// Save implements host.Ledger.
func (d ledgerDir) Save(name string, data []byte) error {
	file := filepath.Join(d.Path, name+ledgerSuffix)
	if data == nil {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return durable.SyncDir(d.Path)
	}
	err := d.write(file, data)
	if errors.Is(err, syscall.ENOSPC) {
		loan := d.Reserve.Borrow(reserve.Routine, recordRoom)
		loan.Free(recordRoom)
		err = d.write(file, data)
		loan.End()
	}
	if errors.Is(err, syscall.ENOSPC) && d.MakeRoom() {
		err = d.write(file, data)
	}
	return err
}

func (d ledgerDir) write(file string, data []byte) error {
	err := os.Mkdir(d.Path, 0o700)
	if err == nil {
		err = durable.SyncDir(filepath.Dir(d.Path))
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.Write(file, data)
}
