package gauge

import (
	"os"
	"testing"
)

func TestCacheOfOpenFilesIsNotAvailable(t *testing.T) {
	info := []byte("MemAvailable:     225280 kB\nKReclaimable:     204900 kB\nSReclaimable:     204800 kB\n")
	for files, wantMiB := range map[int64]int64{0: 220, 800: 219, 81920: 120, 1 << 20: 20} {
		if got := available(info, files) >> 20; got != wantMiB {
			t.Errorf("with %d open files, %d MiB are available, want %d", files, got, wantMiB)
		}
	}
}

func TestFileSlotsCoverOpenFiles(t *testing.T) {
	const opened = 300
	for range opened {
		write(t, os.DevNull, 0)
	}
	if slots := FileSlots(os.Getpid()); slots < opened {
		t.Errorf("FileSlots = %d, want at least %d", slots, opened)
	}
}
