package repository

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

// staleListing leaves the roots of one backup out of its listings.
type staleListing struct {
	target.Target
	hidden Backup
}

func (s staleListing) List(ctx context.Context, folder string, each func(target.Object) error) error {
	return s.Target.List(ctx, folder, func(o target.Object) error {
		if strings.Contains(o.Name, rootsFolder+s.hidden.upload.String()) {
			return nil
		}
		return each(o)
	})
}

func TestStaleListingDamagesNoBackup(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 4)
	n.backup(m)
	twin := n.clone(2)
	twin.change(1)
	theirs := twin.backup(m).Backup
	_, err := n.Prune(t.Context(), staleListing{m, theirs}, n.about, Retention{Last: 1})
	wantRestorable(t, m, theirs)
	if err == nil || !strings.Contains(err.Error(), "does not list") {
		t.Errorf("err = %v, want one about the listing", err)
	}
}

// flappingDisk shows its empty mount point to all reads after the first deletion, and is back for each deletion.
type flappingDisk struct {
	target.Target
	disk target.Target
}

func (f *flappingDisk) Delete(ctx context.Context, name string) error {
	if strings.HasSuffix(name, manifestSuffix) {
		f.Target = new(targettest.Memory)
	}
	return f.disk.Delete(ctx, name)
}

func TestDiskThatIsAwayDuringPruning(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 4)
	n.backup(m)
	n.change(1)
	newest := n.backup(m)
	n.prune(&flappingDisk{m, m}, 1)
	wantRestorable(t, m, newest.Backup)
}

func TestObjectFromTheFutureEndsNoUpload(t *testing.T) {
	now := time.Now().AddDate(10, 0, 0)
	m, n := &targettest.Memory{Now: func() time.Time { return now }}, newNode(t, 1, 4)
	n.backup(m)
	now = time.Now()
	killAt(m, 30, func() { _, _ = newNode(t, 2, 80).try(m) })
	n.change(1)
	n.backup(m)
	want := m.Names()
	n.prune(m, 2)
	if got := m.Names(); !slices.Equal(got, want) {
		t.Fatalf("%d of %d objects are left", len(got), len(want))
	}
}

func TestFailingSourceDoesNotFillNode(t *testing.T) {
	const blocks = 200
	m, n := new(targettest.Memory), newNode(t, 1, blocks)
	fails := Stream{"busy", func(io.Writer) error { return errKilled }}
	for range 8 {
		n.change(10 * blocks)
		_, err := n.Backup(t.Context(), m, n.about, Streams(stream("a", n.data), fails))
		if !errors.Is(err, errKilled) {
			t.Fatal(err)
		}
		n.prune(m, 1)
	}
	cached := must(filepath.Glob(filepath.Join(n.dir, "*"+indexSuffix)))
	if limit := 2 * blocks * blockSize / testPackSize; len(cached) > limit {
		t.Fatalf("%d indexes are cached, want at most the %d of two attempts", len(cached), limit)
	}
}

// Each round checks every pack of every backup several times, also if nothing has changed.
func TestCheckOfPacksDoesNotAllocate(t *testing.T) {
	m, n := new(targettest.Memory), newNode(t, 1, 12)
	b := n.backup(m)
	v := must(n.folder.survey(t.Context()))
	packs := v.manifests[b.upload].Packs.all()
	if got := testing.AllocsPerRun(10, func() { check(v.problem(b.Series, packs...)) }); got > 0 {
		t.Errorf("%v allocations", got)
	}
}
