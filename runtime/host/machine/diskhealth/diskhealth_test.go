package diskhealth

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/stall"
)

func TestWatcher(t *testing.T) {
	type outage struct{ from, to int } // seconds
	for _, c := range []struct {
		name       string
		reason     v1.DiskFaultReason
		outages    []outage
		busy       bool // the device completes other requests
		onlyWrites bool // fail
		want       string
		writes     int
	}{
		{name: "healthy"},
		{name: "hiccup", reason: v1.DiskStalled, outages: []outage{{1, 14}}},
		{name: "slow", reason: v1.DiskStalled, outages: []outage{{1, 100}}, busy: true},
		{name: "too slow", reason: v1.DiskStalled, outages: []outage{{1, 200}}, busy: true, want: "125:Stalled 210:", writes: 1},
		{name: "stalled", reason: v1.DiskStalled, outages: []outage{{1, 60}}, want: "15:Stalled 70:", writes: 1},
		{name: "inodes", reason: v1.DiskNoInodes, outages: []outage{{1, 21}}, want: "5:NoInodes 25:", writes: 1},
		{name: "only writes fail", reason: v1.DiskIOError, outages: []outage{{1, 21}}, onlyWrites: true,
			want: "5:IOError 30:", writes: 1},
		{name: "relapses", reason: v1.DiskReadOnly, outages: []outage{{1, 6}, {21, 26}, {41, 46}, {901, 906}},
			want: "5:ReadOnly 15: 25:ReadOnly 65: 905:ReadOnly 915:", writes: 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				defer stall.Set(true) // its channel must not be closed outside of this bubble
				began := time.Now()
				now := func() int { return int(time.Since(began).Seconds()) }
				remaining := func() time.Duration {
					for _, o := range c.outages {
						if o.from <= now() && now() < o.to {
							return time.Duration(o.to-now()) * time.Second
						}
					}
					return 0
				}
				w, writes := NewWatcher("/"), 0
				w.Pin()
				w.probe = func(_ v1.DiskFaultReason, write bool) v1.DiskFault {
					if c.reason == v1.DiskStalled {
						time.Sleep(remaining())
					}
					if remaining() > 0 && (write || !c.onlyWrites) {
						return v1.DiskFault{Reason: c.reason}
					}
					if write {
						writes++
					}
					return v1.DiskFault{}
				}
				w.progress = func() uint64 {
					if c.busy {
						return uint64(now())
					}
					return 0
				}
				writeError := func() error {
					if c.onlyWrites && remaining() > 0 {
						return unix.EIO
					}
					return nil
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				var changes []string
				w.Run(ctx, writeError, func() { changes = append(changes, fmt.Sprintf("%d:%s", now(), w.Fault().Reason)) })
				if got := strings.Join(changes, " "); got != c.want || writes != c.writes {
					t.Errorf("changes = %q with %d writes, want %q with %d", got, writes, c.want, c.writes)
				}
			})
		})
	}
}

func TestShortage(t *testing.T) {
	for _, c := range []struct {
		mebibytes, inodes uint64
		was, want         v1.DiskFaultReason
	}{
		{30, 100, "", ""},
		{20, 0, "", v1.DiskNoSpace},
		{30, 100, v1.DiskNoSpace, v1.DiskNoSpace},
		{30, 10, "", v1.DiskNoInodes},
		{30, 100, v1.DiskNoInodes, v1.DiskNoInodes},
		{30, 200, v1.DiskNoInodes, ""},
	} {
		usage := unix.Statfs_t{Bsize: 1 << 20, Blocks: 1000, Bavail: c.mebibytes, Files: 1000, Ffree: c.inodes}
		if got := new(disk).shortage(&usage, c.was).Reason; got != c.want {
			t.Errorf("%+v: reason = %q", c, got)
		}
	}
	if got := new(disk).shortage(&unix.Statfs_t{}, ""); got.Reason != "" {
		t.Errorf("a file system without limits has the fault %v", got)
	}
}

func TestProbe(t *testing.T) {
	d := &disk{dir: filepath.Join(t.TempDir(), "data"), sample: sampleFile}
	if got := d.probe("", true); got.Reason != "" {
		t.Errorf("a directory that does not exist yet has the fault %v", got)
	}
	os.Mkdir(d.dir, 0o700)
	if got := d.probe("", true); got.Reason != "" {
		t.Errorf("an empty directory has the fault %v", got)
	}
	if left, _ := os.ReadDir(d.dir); len(left) > 0 {
		t.Errorf("the test write has left %v", left)
	}
	d.pinned.Store(d.device.Load() + 1)
	if got := d.probe("", false).Reason; got != v1.DiskIOError {
		t.Errorf("on another device: reason = %q, want IOError", got)
	}
	d.dir = filepath.Join(d.dir, "gone")
	if got := d.probe("", false).Reason; got != v1.DiskIOError {
		t.Errorf("without the directory: reason = %q, want IOError", got)
	}
}

func TestPendingCallWithoutCounters(t *testing.T) {
	for takes, want := range map[time.Duration]bool{time.Minute: false, 3 * time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			defer stall.Set(true) // its channel must not be closed outside of this bubble
			end := time.Now().Add(takes)
			time.AfterFunc(takes, stall.Track())
			w := NewWatcher("/")
			w.probe = func(_ v1.DiskFaultReason, write bool) v1.DiskFault {
				w.disk.writing.Store(write)
				if write {
					time.Sleep(time.Until(end))
				}
				return v1.DiskFault{}
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			stalled := false
			w.Run(ctx, func() error { return nil }, func() { stalled = true })
			if stalled != want {
				t.Errorf("writes take %s: stalled = %t, want %t", takes, stalled, want)
			}
		})
	}
}

func TestDiscardsAreProgress(t *testing.T) {
	defer func(was string) { blockDevices = was }(blockDevices)
	blockDevices = t.TempDir()
	err := os.CopyFS(blockDevices, fstest.MapFS{
		"0:0/stat":     {Data: []byte("9 0 0 0 100 0 0 0 1 0 0 7 0 0 0")},
		"0:0/inflight": {Data: []byte("0 1")},
	})
	if err != nil {
		t.Fatal(err)
	}
	d := &disk{writes: 100}
	if stuck, progress := d.writesAreStuck(), d.progress(); stuck || progress != 107 {
		t.Errorf("stuck = %t, progress = %d, want false and 107", stuck, progress)
	}
}
