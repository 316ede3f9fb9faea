package blocks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/host/volumes/mirror"
)

func TestCopyIsTheTreeAtTheFreeze(t *testing.T) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { roundsWithWriter(newPair(t, t.TempDir(), memoryDir(t)), seed) })
	}
}

func roundsWithWriter(p *pair, seed uint64) {
	s := p.scrambler(seed, 2*groupSize)
	var frozen string
	p.tree.Freeze = func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
		return p.freeze(ctx, func(ctx context.Context) error {
			s.change(10)
			if s.IntN(3) == 0 { // a task that was starting escaped the first freeze
				if err := work(ctx); err != nil {
					return err
				}
				s.change(10)
			}
			defer s.change(10)
			frozen = describeTree(p.t, p.tree.Dir)
			return work(ctx)
		})
	}
	for i := range 8 {
		s.change(30)
		p.options.Live = i%4 == 2
		left := 50
		stop := p.keepWriting(func() { s.change(min(left, 1)); left-- })
		_, err := p.roundFrom(func(ctx context.Context, o Options) (Result, error) {
			o.MaxPause = time.Minute
			return p.tree.Capture(ctx, o)
		})
		stop()
		check(p.t, err)
		if !p.options.Live {
			p.wantCopy(frozen)
		} else if state, _ := p.replica.State(); state.Whole {
			p.t.Fatal("the copy counts as whole after a live pass")
		}
	}
}

var errKilled = errors.New("killed")

func killAfter(steps int) func() error {
	return func() error {
		steps--
		if steps < 0 {
			return errKilled
		}
		return nil
	}
}

func TestWholeAfterEveryInterruption(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			interruptedRounds(newPair(t, memoryDir(t), memoryDir(t)), seed, 1, func() {})
		})
	}
}

// interruptedRounds kills each round a little later than the one before, and the recovery from it, too.
func interruptedRounds(p *pair, seed uint64, stride int, crash func()) {
	s := p.scrambler(seed, 5*Size)
	if seed%2 == 1 {
		p.replica.Memory = &Memory{}
	}
	trees, whole, pending := map[string]string{}, false, 0
	for steps, completed := 0, 0; completed < 3; steps += stride {
		s.change(12)
		for strings.Count(describeTree(p.t, p.tree.Dir), "\n") > 20 {
			entries, _ := os.ReadDir(p.tree.Dir)
			os.RemoveAll(p.path(entries[s.IntN(len(entries))].Name()))
		}
		label := fmt.Sprint(steps)
		trees[label] = describeTree(p.t, p.tree.Dir)
		p.options.Label = func(time.Time) string { return label }
		p.replica.interrupt = killAfter(steps)
		p.cutAt = max(0, s.IntN(20*Size)-16*Size)
		if s.IntN(4) == 0 {
			p.sender = &Sender{}
		}
		_, failure := p.round()
		if failure != nil && !errors.Is(failure, errKilled) && !errors.Is(failure, io.ErrClosedPipe) {
			p.t.Fatal(failure)
		}
		crash()
		p.replica.interrupt = killAfter(s.IntN(60))
		if _, err := p.replica.Recover(p.t.Context()); err != nil {
			pending++
			crash()
		}
		p.replica.interrupt = nil
		state, err := p.replica.Recover(p.t.Context())
		check(p.t, err)
		whole = whole || state.Whole
		if failure == nil {
			completed += int(bit(steps > 100))
			p.wantCopy(trees[label])
		} else if whole {
			p.wantCopy(trees[state.Label])
		}
	}
	if pending == 0 {
		p.t.Error("no round was interrupted after its commit")
	}
}

func TestCostFollowsTheChange(t *testing.T) {
	there := memoryDir(t)
	p := newPair(t, diskDir(t), there)
	check(t, writeAt(p.path("table"), noise(1, 4*groupSize), 0))
	check(t, writeAt(p.path("wal-1"), noise(2, groupSize), 0))
	p.sync()
	before := describeTree(t, there)
	p.tree.Freeze = func(context.Context, func(context.Context) error) (time.Duration, error) {
		return 0, errors.New("an unchanged tree was frozen")
	}
	if r := p.sync(); r.Changed || r.Read != 0 || p.traffic > 300 {
		t.Errorf("an unchanged round: %+v with %d bytes of traffic", r, p.traffic)
	}
	p.sender = &Sender{}
	p.sync()
	if after := describeTree(t, there); after != before {
		t.Errorf("unchanged rounds turned\n%s\ninto\n%s", before, after)
	}
	p.tree.Freeze = nil
	was, _ := p.replica.readNotes()
	check(t, writeAt(p.path("table"), []byte("row"), 100*Size))
	check(t, os.Rename(p.path("wal-1"), p.path("wal-2")))
	if r := p.sync(); r.Sent != Size || p.traffic > Size+1000 {
		t.Errorf("one block and a rename: %+v with %d bytes of traffic", r, p.traffic)
	}
	if now, _ := p.replica.readNotes(); now.Index.Number != was.Index.Number || now.Index.Length > was.Index.Length+500 {
		t.Errorf("the index went from %+v to %+v, want a short delta", was.Index, now.Index)
	}
}

func TestFirstCopyResumes(t *testing.T) {
	p := newPair(t, memoryDir(t), memoryDir(t))
	check(t, writeAt(p.path("table"), noise(1, 100*Size), 0))
	p.cutAt = 81 * Size
	if _, err := p.round(); err == nil {
		t.Fatal("the connection did not break")
	}
	p.cutAt, p.sender = 0, &Sender{}
	if r := p.sync(); r.Sent != 20*Size {
		t.Errorf("sent %d blocks, want the missing 20", r.Sent/Size)
	}
}

func TestDataWithoutUsableNotesIsABase(t *testing.T) {
	for name, c := range map[string]struct {
		do    func(Replica, notes) error
		whole bool
	}{
		"no notes":      {func(r Replica, _ notes) error { return r.Forget() }, false},
		"adopted":       {func(r Replica, _ notes) error { return r.Adopt(t.Context(), "then") }, true},
		"damaged state": {func(r Replica, _ notes) error { return os.Truncate(r.statePath(), 30) }, false},
		"damaged index": {func(r Replica, n notes) error { return writeAt(r.indexPath(n.Index), noise(1, 9), 200) }, true},
		"foreign write": {func(r Replica, _ notes) error { return writeAt(r.Dir+"/table", []byte("x"), 5) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, memoryDir(t), memoryDir(t))
			check(t, writeAt(p.path("table"), noise(1, 20*Size), 0))
			p.sync()
			n, _ := p.replica.readNotes()
			check(t, c.do(p.replica, n))
			check(t, writeAt(p.path("table"), []byte("row"), 0))
			if name == "damaged index" {
				p.round() // which notices it
			}
			if state, err := p.replica.Recover(t.Context()); err != nil || state.Whole != c.whole {
				t.Errorf("state = %+v, %v, want whole = %v", state, err, c.whole)
			}
			if r := p.sync(); r.Sent != Size {
				t.Errorf("sent %d bytes, want one block", r.Sent)
			}
		})
	}
}

func TestReserveKeepsTheCopy(t *testing.T) {
	p := newPair(t, memoryDir(t), memoryDir(t))
	check(t, writeAt(p.path("table"), noise(1, Size), 0))
	p.sync()
	before := describeTree(t, p.tree.Dir)
	check(t, writeAt(p.path("new"), noise(2, groupSize), 0))
	check(t, writeAt(p.path("table"), noise(3, groupSize), 0))
	for checks := range 3 {
		full := killAfter(checks)
		p.replica.Reserve = func(int64) error { return full() }
		if _, err := p.round(); !errors.Is(err, errKilled) {
			t.Fatalf("error = %v, want that of Reserve", err)
		}
		if left, _ := filepath.Glob(p.replica.Notes + "/round-*"); len(left) > 0 {
			t.Errorf("%s is left on a full disk", left)
		}
		p.wantCopy(before)
	}
}

func TestInvalidIndexChangesNothing(t *testing.T) {
	there := memoryDir(t)
	p := newPair(t, memoryDir(t), there)
	p.sync()
	file := func(path string) *Entry { return &Entry{Path: path, Mode: TypeFile, id: 1} }
	for name, entries := range map[string][]*Entry{
		"parent":          {{Path: "..", Mode: TypeDir}, file("../x")},
		"absolute":        {file(there + "/x")},
		"below a symlink": {{Path: "a", Mode: TypeSymlink, Target: there}, file("a/x")},
		"link outside":    {{Path: "a", Mode: TypeFile, Link: "../notes/state.json"}},
		"long name":       {file(strings.Repeat("x", 256))},
		"one id twice":    {file("a"), file("b")},
		"no type":         {{Path: "a"}},
		"empty symlink":   {{Path: "a", Mode: TypeSymlink}},
		"bad attribute":   {{Path: "a", Mode: TypeDir, Xattrs: map[string][]byte{"unknown.x": {1}}}},
	} {
		_, err := p.roundFrom(func(context.Context, Options) (Result, error) {
			return Result{Index: &Index{append([]*Entry{{Mode: TypeDir | 0o755}}, entries...)}}, nil
		})
		if _, missing := os.Lstat(there + "/x"); err == nil || missing == nil {
			t.Errorf("%s was accepted: %v", name, err)
		}
		p.wantCopy(describeTree(t, p.tree.Dir))
	}
}

func TestDamagedRecordsCauseNoPanic(t *testing.T) {
	s := newPair(t, memoryDir(t), memoryDir(t)).scrambler(1, 3*Size)
	s.change(100)
	index, err := scan(t.Context(), s.top, Key{}, true)
	check(t, err)
	digest, random := index.digest(), rand.New(rand.NewPCG(1, 1))
	writeDelta(func(_ byte, records []byte) error {
		for range 3000 {
			m, b := &mirror.Reader{Left: bytes.Clone(records), Invalid: errInvalid}, newBuilder(index)
			m.Left[random.IntN(len(records))] = byte(random.Uint32())
			for len(m.Left) > 0 {
				b.record(m)
			}
			x, _ := b.index()
			x.validate()
		}
		return nil
	}, &Index{}, index)
	if index.digest() != digest {
		t.Error("a delta has modified its base")
	}
}

func TestNothingIsReadBeyondTheRound(t *testing.T) {
	p := newPair(t, memoryDir(t), memoryDir(t))
	check(t, writeAt(p.path("table"), noise(1, 100), 0))
	type conn struct {
		io.Reader
		io.Writer
	}
	// All that a side says is recorded first, so that what follows it is there to be read too early.
	var asked, answered bytes.Buffer
	miss := bytes.NewBuffer([]byte{accepted})
	out := newFrameWriter(miss)
	check(t, errors.Join(out.put(frameMiss, nil), out.Flush()))
	p.replica.Receive(t.Context(), conn{miss, &asked}, p.options)
	asked.WriteString("next")
	_, err := p.sender.Send(t.Context(), conn{&asked, &answered}, p.tree.Capture)
	check(t, err)
	answered.WriteString("next")
	_, err = p.replica.Receive(t.Context(), conn{&answered, io.Discard}, p.options)
	check(t, err)
	if asked.String() != "next" || answered.String() != "next" {
		t.Errorf("the sender left %q and the replica %q, want next", &asked, &answered)
	}
}

func TestScrubRepairsTheCopy(t *testing.T) {
	p := newPair(t, diskDir(t), memoryDir(t))
	p.replica.Memory = &Memory{}
	check(t, errors.Join(writeAt(p.path("table"), noise(1, groupSize), 0), writeAt(p.path("table"), []byte("end"), 70*Size)))
	p.sync()
	for _, block := range []int64{3, 66} { // data, and a hole
		copied := filepath.Join(p.replica.Dir, "table")
		info, err := os.Stat(copied)
		check(t, errors.Join(err, writeAt(copied, []byte("decay"), block*Size), os.Chtimes(copied, time.Time{}, info.ModTime())))
		p.replica.Memory.scrubbed = time.Now().Add(-scrubCycle)
		if r := p.sync(); r.Damaged != "table" || r.Sent > Size {
			t.Errorf("round = %+v, want one block of table repaired", r)
		}
	}
}

func TestScrubFindsWhatAStampHides(t *testing.T) {
	p := newPair(t, diskDir(t), memoryDir(t))
	check(t, writeAt(p.path("table"), noise(1, 2*groupSize), 0))
	o := Options{Sink: func(Block) error { return nil }}
	r, err := p.tree.Capture(t.Context(), o)
	check(t, err)
	o.Base = r.Index
	table := o.Base.Find("table")
	table.Blocks, err = table.Blocks.withDamage(1, 1)
	check(t, err)
	for _, o.scrubbed = range []period{{}, {time.Now().Add(-scrubCycle), time.Now()}} {
		r, err := p.tree.Capture(t.Context(), o)
		if want := o.scrubbed != (period{}); err != nil || r.Changed != want {
			t.Errorf("changed = %t, %v, want %t", r.Changed, err, want)
		}
	}
}

func TestScrubReadsEachGroupOnceInACycle(t *testing.T) {
	e, seen := &Entry{}, map[int64]int{}
	for n := range int64(100) {
		e.Blocks, _ = e.Blocks.withDamage(n, 1)
	}
	start := time.Unix(1e9, 0)
	for at := start; at.Before(start.Add(scrubCycle)); at = at.Add(time.Minute) {
		for _, number := range (&Index{[]*Entry{e}}).due(period{at, at.Add(time.Minute)}) {
			seen[number]++
		}
	}
	for n := range int64(100) {
		if seen[n] != 1 {
			t.Errorf("group %d was read %d times, want once", n, seen[n])
		}
	}
}

func TestRoundHidesNoForeignWrite(t *testing.T) {
	p := newPair(t, memoryDir(t), memoryDir(t))
	p.replica.Memory = &Memory{}
	check(t, writeAt(p.path("table"), noise(1, 4*Size), 0))
	p.sync()
	p.replica.Memory.nextWalk = time.Now().Add(time.Hour)
	check(t, errors.Join(writeAt(p.replica.Dir+"/table", []byte("x"), Size), writeAt(p.path("table"), []byte("row"), 0)))
	if _, err := p.round(); !errors.Is(err, errDamaged) {
		t.Errorf("error = %v, want a damaged copy", err)
	}
	p.sync()
}
