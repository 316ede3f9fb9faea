package repository

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/backups/target/targettest"
	"warren.io/warren/runtime/host/volumes/blocks"
)

func TestCatalogCountsTowardsMemoryLimit(t *testing.T) {
	m, n, tree := new(targettest.Memory), newNode(t, 1, 8), blocks.Tree{Dir: t.TempDir()}
	check(os.WriteFile(filepath.Join(tree.Dir, "db"), n.data, 0o600))
	_, err := n.Backup(t.Context(), m, n.about, func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
		o.Overhead.PerBlock <<= 40 // in place of a huge volume
		return tree.Capture(ctx, o)
	})
	if !errors.Is(err, blocks.ErrTooLarge) || m.Size() > 0 {
		t.Fatalf("err = %v after %d bytes, want ErrTooLarge before any", err, m.Size())
	}
}

func keepOneIndex(t *testing.T) {
	budget, open := indexBudget, maxOpenPacks
	t.Cleanup(func() { indexBudget, maxOpenPacks = budget, open })
	indexBudget, maxOpenPacks = 0, 1
}

func TestIndexesNeedNotFitInMemory(t *testing.T) {
	keepOneIndex(t)
	t.Run("directory", TestDirectory)
	for name, dir := range map[string]string{"sound disk": t.TempDir(), "failing disk": "/dev/null/writer"} {
		t.Run(name, func(t *testing.T) {
			m, n := new(targettest.Memory), newNode(t, 1, 40)
			n.dir = dir
			n.restart()
			for range 10 {
				n.change(10)
				wantRestorable(t, m, n.backup(m).Backup)
			}
			if again := n.backup(m); !again.Unchanged {
				t.Errorf("the same data has cost %d bytes", again.Sent)
			}
		})
	}
}

var (
	volumeGiB   = flag.Int64("volume-gib", 4, "data of the volume of TestMemoryOfARound")
	volumeFiles = flag.Int64("volume-files", 4, "files of the volume of TestMemoryOfARound")
)

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// madeUpVolume is a source whose blocks have one byte each, and take no memory.
func madeUpVolume(_ context.Context, o blocks.Options) (blocks.Result, error) {
	index, count := &blocks.Index{Entries: []*blocks.Entry{{Mode: blocks.TypeDir}}}, *volumeGiB<<30/blockSize / *volumeFiles
	for i := range *volumeFiles {
		editor := blocks.Editor{Lookup: func(n int64) (hash, error) {
			return sha256.Sum256(binary.AppendVarint(nil, i*count+n)), nil
		}}
		for n := range count {
			h := must(editor.Lookup(n))
			editor.Set(n, h)
			check(o.Sink(blocks.Block{Hash: h, Data: h[:1]}))
		}
		index.Entries = append(index.Entries,
			&blocks.Entry{Path: fmt.Sprintf("%050d", i), Mode: blocks.TypeFile, Size: count * blockSize, Blocks: must(editor.Finish())})
	}
	return blocks.Result{Index: index}, nil
}

func TestMemoryOfARound(t *testing.T) {
	if testing.Short() {
		t.Skip("it backs up much data")
	}
	keepOneIndex(t)
	m, n := new(targettest.Memory), newNode(t, 1, 1)
	n.packSize = defaultPackSize / blockSize * (2 + sealOverhead + indexEntrySize) // as many packs as real data has
	must(n.Backup(t.Context(), m, n.about, madeUpVolume))
	n.restart()
	before, began, used := liveHeap(), time.Now(), int64(0)
	m.Before = func(_ targettest.Op, name string) error {
		if used == 0 && filepath.Ext(name) == markerSuffix {
			used = liveHeap() - before
		}
		return nil
	}
	must(n.Backup(t.Context(), m, n.about, func(_ context.Context, o blocks.Options) (blocks.Result, error) {
		o.Base.Entries[0].UID++
		return blocks.Result{Index: o.Base}, nil
	}))
	const fixed = 12 << 20 // compression, and the buckets of the filter
	want := fixed + *volumeGiB<<30/blockSize*(1+memoryOverhead.PerBlock) + *volumeFiles*(350+memoryOverhead.PerFile)
	if t.Logf("a round takes %d MiB and %v", used>>20, time.Since(began)); used > want {
		t.Errorf("want %d MiB", want>>20)
	}
}
