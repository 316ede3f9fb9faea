package blocks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// ledger is a writer that puts the same number into each of its trees whenever it gets the chance.
type ledger struct {
	mu      sync.Mutex // held while it is frozen
	trees   []Tree
	number  int
	freezes int
}

func newLedger(t *testing.T, dirs ...string) *ledger {
	l := &ledger{}
	for _, dir := range dirs {
		l.trees = append(l.trees, Tree{Dir: dir})
	}
	check(t, l.write())
	return l
}

func (l *ledger) write() (err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.number++
	for _, t := range l.trees {
		err = errors.Join(err, writeAt(filepath.Join(t.Dir, "number"), fmt.Appendf(nil, "%9d", l.number), 0))
	}
	return err
}

func (l *ledger) group() Group {
	return Group{Trees: l.trees, Freeze: func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
		if err := l.write(); err != nil {
			return 0, err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.freezes++
		return time.Millisecond, work(ctx)
	}}
}

func (l *ledger) options() Options {
	return Options{Key: Key{1}, MaxPause: time.Minute, Sink: func(Block) error { return l.write() }}
}

func numberIn(t *testing.T, r Result) (hash Hash) {
	check(t, r.Index.Find("number").Blocks.Each(func(_ int64, h Hash) error {
		hash = h
		return nil
	}))
	return hash
}

func TestGroupIsCapturedInOnePause(t *testing.T) {
	l := newLedger(t, memoryDir(t), memoryDir(t), memoryDir(t))
	meeting := NewMeeting(len(l.trees), l.group().Capture)
	results, failures := make([]Result, len(l.trees)), make([]error, len(l.trees))
	var parties sync.WaitGroup
	for i := range l.trees {
		parties.Go(func() { results[i], failures[i] = meeting.Source(i)(t.Context(), l.options()) })
	}
	parties.Wait()
	check(t, errors.Join(failures...))
	for i, r := range results {
		if numberIn(t, r) != numberIn(t, results[0]) || !r.At.Equal(results[0].At) {
			t.Errorf("tree %d is of another moment than the first", i)
		}
	}
	if l.freezes != 1 {
		t.Errorf("%d freezes, want 1", l.freezes)
	}
	if _, err := meeting.Source(0)(t.Context(), l.options()); !errors.Is(err, ErrMetAlready) {
		t.Errorf("a second capture of one tree: error = %v", err)
	}
}

func TestIdleTreeIsPartOfThePause(t *testing.T) {
	was := writeTime
	writeTime = -time.Hour // all files are settled
	t.Cleanup(func() { writeTime = was })
	l := newLedger(t, diskDir(t), memoryDir(t)) // a file in memory never seems idle
	quiet := Options{Key: Key{1}, MaxPause: time.Minute, Sink: func(Block) error { return nil }}
	results, err := l.group().Capture(t.Context(), []Options{quiet, quiet})
	check(t, err)
	if numberIn(t, results[0]) != numberIn(t, results[1]) {
		t.Error("the tree that was idle before the pause lacks the last write")
	}
}

func TestErrorOfOneTreeFailsTheGroup(t *testing.T) {
	l := newLedger(t, memoryDir(t), memoryDir(t))
	full := l.options()
	full.Sink = func(Block) error { return os.ErrPermission }
	results, err := l.group().Capture(t.Context(), []Options{l.options(), full})
	if failed, ok := errors.AsType[*TreeError](err); !ok || failed.Tree != 1 || results[0].Index != nil {
		t.Errorf("error = %#v, first index = %v; want an error of the second tree, and no index", err, results[0].Index)
	}
}

func TestMeetingEndsWithoutAParty(t *testing.T) {
	never := func(context.Context, []Options) ([]Result, error) { return nil, errors.New("captured in vain") }
	cancelled := NewMeeting(2, never)
	go cancelled.Cancel(os.ErrClosed)
	if _, err := cancelled.Source(0)(t.Context(), Options{}); !errors.Is(err, os.ErrClosed) {
		t.Errorf("after Cancel: error = %v", err)
	}
	left := NewMeeting(2, never)
	ctx, leave := context.WithCancelCause(t.Context())
	leave(os.ErrDeadlineExceeded)
	for tree, ctx := range []context.Context{ctx, t.Context()} {
		if _, err := left.Source(tree)(ctx, Options{}); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("tree %d after a party has left: error = %v", tree, err)
		}
	}
}
