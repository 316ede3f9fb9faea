//go:build linux

package durable

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestReserve(t *testing.T) {
	r := Reserve{Path: filepath.Join(t.TempDir(), "reserve")}
	if r.Release(1 << 60) {
		t.Error("a reserve gives what it does not have")
	}
	has := func() int64 {
		t.Helper()
		info, err := os.Stat(r.Path)
		if err != nil {
			t.Fatal(err)
		}
		return info.Sys().(*syscall.Stat_t).Blocks * 512
	}
	if err := r.Fill(1 << 60); err != nil || has() != 0 {
		t.Errorf("the disk has too little, and the reserve takes %d: %v", has(), err)
	}
	if err := r.Fill(0); err != nil {
		t.Fatal(err)
	}
	all := has()
	if all == 0 {
		t.Skip("the disk is too small, or has no room that is taken beforehand")
	}
	if r.Release(1) || has() != all {
		t.Errorf("%d of %d are left although the disk is not full", has(), all)
	}
	if !r.Release(1<<60) || has() > all-ReserveStep {
		t.Errorf("%d of %d are left after a piece was given", has(), all)
	}
	for n := 0; r.Release(1 << 60); n++ {
		if n > maxReserve/ReserveStep {
			t.Fatal("a reserve gives for ever")
		}
	}
	if has() != 0 {
		t.Errorf("%d are left", has())
	}
	if err := r.Fill(0); err != nil || has() != all {
		t.Errorf("filled again it has %d of %d: %v", has(), all, err)
	}
}
