package blocks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// roundOfAll makes one round of several pairs that counts all or none, and stores a label with it.
func roundOfAll(ctx context.Context, pairs []*pair, label string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	options := ReceiveOptions{Agreement: NewAgreement(len(pairs)), Label: func(time.Time) string { return label }}
	failures := make([]error, len(pairs))
	var running sync.WaitGroup
	for i, p := range pairs {
		near, far := net.Pipe()
		running.Go(func() {
			defer far.Close()
			p.sender.Send(ctx, far, p.tree.Capture)
		})
		running.Go(func() {
			defer near.Close()
			p.traffic = 0
			if _, failures[i] = p.replica.Receive(ctx, meteredConn{near, p}, options); failures[i] != nil {
				cancel()
			}
		})
	}
	running.Wait()
	return errors.Join(failures...)
}

// Each round is killed a little later than the one before, for both replicas at once, or loses one connection.
func TestReplicasCommitAllOrNone(t *testing.T) {
	pairs := []*pair{newPair(t, memoryDir(t), memoryDir(t)), newPair(t, memoryDir(t), memoryDir(t))}
	for i, p := range pairs {
		p.replica.IsCommitted = func(label string) (bool, error) {
			state, err := pairs[1-i].replica.State()
			return state.Label == label, err
		}
	}
	trees, settled := map[string][2]string{}, 0
	for steps, completed := 0, 0; completed < 4; steps++ {
		label, left := fmt.Sprint(steps), atomic.Int64{}
		left.Store(int64(steps / 2))
		var now [2]string
		for i, p := range pairs {
			check(t, writeAt(p.path("table"), []byte(label), int64(steps%3)*Size))
			now[i], p.cutAt = describeTree(t, p.tree.Dir), 0
			p.replica.interrupt = func() error {
				if left.Add(-1) < 0 && steps > 0 {
					return errKilled
				}
				return nil
			}
		}
		if trees[label] = now; steps%7 == 6 {
			pairs[steps%2].cutAt = 100
		}
		switch err := roundOfAll(t.Context(), pairs, label); {
		case err == nil:
			completed++
		case !errors.Is(err, errKilled) && !errors.Is(err, io.ErrClosedPipe):
			t.Fatal(err)
		}
		var before, after [2]State
		for n := range pairs {
			i := (n + steps) % 2
			replica := &pairs[i].replica
			replica.interrupt = nil
			before[i], _ = replica.State()
			var err error
			after[i], err = replica.Recover(t.Context())
			check(t, err)
		}
		if after[0] != after[1] {
			t.Fatalf("after round %s the copies are of the rounds %q and %q", label, after[0].Label, after[1].Label)
		}
		for i, p := range pairs {
			p.wantCopy(trees[after[0].Label][i])
		}
		settled += int(bit(before[0] != before[1]))
	}
	if settled == 0 {
		t.Error("no round was interrupted between the two commits")
	}
}
