//go:build e2e && linux

package blocks

import (
	"bytes"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"warren.io/warren/runtime/host/volumes/mirror"
)

var (
	sourceDir    = flag.String("source-dir", "", "directory for the source of TestRoundsUntilPowerCut")
	replicasDir  = flag.String("replicas-dir", "", "directory for its replicas")
	acknowledged = flag.Int("acknowledged", 0, "the last round that it has reported before the power cut")
	powerCutSeed = flag.Uint64("power-cut-seed", 0, "the seed of its changes")
)

// TestRoundsUntilPowerCut checks what the last power cut has left, and then makes rounds until the next one.
// TestCopiesSurvivePowerCuts in e2e/vm runs it at each boot.
func TestRoundsUntilPowerCut(t *testing.T) {
	if *sourceDir == "" {
		t.Skip("this needs a machine whose power is cut")
	}
	maxFragments, writeTime = 8, time.Hour // as in TestTrackedCopiesEqualTheirSource
	standby := newPair(t, *sourceDir, filepath.Join(*replicasDir, "standby"))
	backup := newPair(t, *sourceDir, filepath.Join(*replicasDir, "backup"))
	turns := []*pair{standby, standby, backup}
	standby.restart()
	synced := syncedFile{t, standby.path("synced")}
	if *acknowledged == 0 {
		synced.create()
	}
	synced.wantRound(*acknowledged)
	for n := *acknowledged; n > max(*acknowledged-len(turns), 0); n-- {
		turns[n%len(turns)].wantLabeledCopy(n)
	}

	d := &database{rand.New(rand.NewPCG(*powerCutSeed, 0)), standby, map[string][]byte{}}
	for _, name := range []string{"0", "1", "2"} {
		if content, _ := os.ReadFile(standby.path(name)); len(content) > tableSize-groupSize {
			d.files[name] = content
		}
	}
	for n := *acknowledged + 1; !t.Failed(); n++ {
		synced.write(n)
		d.change(20)
		p := turns[n%len(turns)]
		r := d.labeledRound(p, n)
		fmt.Printf("round %d is complete; cheap: %t\n", n, r.Read < tableSize)
		p.wantLabeledCopy(n)
		d.check()
	}
}

// labeledRound makes a round whose label has its number, and the description of the tree that the copy should equal.
func (d *database) labeledRound(p *pair, number int) Round {
	tree, want := d.p.tree, ""
	if isBusy := d.IntN(4) > 0; isBusy {
		tree.Freeze = func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
			return p.freeze(ctx, func(ctx context.Context) error {
				d.change(3)
				defer d.change(3)
				want = describeTree(p.t, tree.Dir)
				return work(ctx)
			})
		}
		left := 20
		defer p.keepWriting(func() { d.change(min(left, 1)); left-- })()
	} else {
		want = describeTree(p.t, tree.Dir)
	}
	p.options.Label = func(time.Time) string { return fmt.Sprintf("%d %q", number, want) }
	r, err := p.roundFrom(func(ctx context.Context, o Options) (Result, error) {
		o.MaxPause = time.Hour
		return tree.Capture(ctx, o)
	})
	check(p.t, err)
	return r
}

// wantLabeledCopy fails unless the copy is whole, as its label describes it, and no older than a round.
func (p *pair) wantLabeledCopy(oldest int) {
	state, err := p.replica.Recover(p.t.Context())
	check(p.t, err)
	var number int
	var want string
	if _, err := fmt.Sscanf(state.Label, "%d %q", &number, &want); err != nil || number < oldest {
		p.t.Fatalf("state = %+v, want a copy of round %d or later", state, oldest)
	}
	p.wantCopy(want)
}

// syncedFile shows that a power cut in the work on a baseline takes no synced write from its file.
// Each round writes its number into every syncedStride-th block.
type syncedFile struct {
	t    *testing.T
	path string
}

const syncedBlocks, syncedStride = 128, 8

func syncedPage(block, round int) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(round)), noise(uint64(round*syncedBlocks+block), 4092)...)
}

func (s syncedFile) create() {
	content := make([]byte, syncedBlocks*Size)
	for block := range syncedBlocks {
		copy(content[block*Size:], syncedPage(block, 0))
	}
	check(s.t, writeAt(s.path, content, 0))
	check(s.t, mirror.Sync(filepath.Dir(s.path)))
}

func (s syncedFile) write(round int) {
	f, err := os.OpenFile(s.path, os.O_WRONLY, 0)
	check(s.t, err)
	defer f.Close()
	for block := round % syncedStride; block < syncedBlocks; block += syncedStride {
		_, err := f.WriteAt(syncedPage(block, round), int64(block*Size))
		check(s.t, err)
	}
	check(s.t, f.Sync())
}

func (s syncedFile) wantRound(last int) {
	content, err := os.ReadFile(s.path)
	check(s.t, err)
	for block := range syncedBlocks {
		got := content[block*Size:]
		round := int(binary.BigEndian.Uint32(got))
		if round <= last-syncedStride || !bytes.HasPrefix(got, syncedPage(block, round)) {
			s.t.Fatalf("block %d of the source is damaged or outdated: it is of round %d, and round %d was synced", block, round, last)
		}
	}
}
