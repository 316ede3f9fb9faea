package logship

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/runtime/host/containers/tasklog"
)

// TestEqualLines has a receiver that keeps one line of each time and text, as Loki does.
func TestEqualLines(t *testing.T) {
	const lines = 1000
	s := newSite(t, nil)
	var (
		kept     = map[int64]bool{}
		order    []int64
		batches  int
		stopAt   = lines / 2
		received int
	)
	s.setAnswer(func(ctx context.Context, batch []logRecord) (result exportResult) {
		s.locked(func() {
			if received >= stopAt {
				result = refuse(ctx, batch)
				return
			}
			for _, r := range batch {
				if at := r.Time.UnixNano(); !kept[at] {
					kept[at], order = true, append(order, at)
				}
			}
			if batches++; batches%5 == 1 { // the answer is lost, and smaller batches follow
				result = refuse(ctx, batch)
				return
			}
			received += len(batch)
		})
		return result
	})
	log := tasklog.New(filepath.Join(s.dir, "logs", "web"), 30_000, 0) // the burst spans two files
	log.Copy("stdout", strings.NewReader("start\n"+strings.Repeat("retry\n", lines-1)))
	log.Close()

	s.start()
	s.await("half of the lines", func() bool { return s.status().Lines.Sent >= lines/2 })
	s.node.Close()
	halfway := s.savedState()
	s.locked(func() { stopAt = 10 * lines })
	for range 2 {
		s.start()
		s.await("all lines", func() bool { return s.status().Lines.Sent == lines })
		s.node.Close()
		s.must(os.WriteFile(s.stateFile(), []byte(halfway), 0o600)) // as after a power cut
	}
	if len(order) != lines || !slices.IsSorted(order) {
		t.Errorf("the receiver has kept %d lines, in order: %t; want %d", len(order), slices.IsSorted(order), lines)
	}
}
