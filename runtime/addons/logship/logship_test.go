package logship

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

func TestRotationRestartAndRemoval(t *testing.T) {
	s := newSite(t, accept)
	s.fileSize = 5000
	s.start()
	for i := range int64(6) {
		s.write("web", 130)
		s.awaitLines(v1.LogCounts{Sent: 130 * (i + 1)})
	}
	s.node.Close()
	s.write("web", 120)
	s.write("short", 3)
	s.must(errors.Join(s.logs.Keep("web", false), s.logs.Keep("short", true)))
	s.start()
	s.awaitLines(v1.LogCounts{Sent: 903})
	s.write("web", 1) // another task with the same name
	s.awaitLines(v1.LogCounts{Sent: 904})
	s.hasReceived("web", 1, 901)
	s.hasReceived("short", 1, 3)

	s.node.Ship(nil)
	s.node.Close()
	if _, err := os.Stat(s.stateFile()); err == nil {
		t.Error("the state of a deleted target is left")
	}
}

func TestOldLinesAndChangedSettings(t *testing.T) {
	s := newSite(t, refuse)
	s.write("web", 10)
	s.object.Spec.Since = time.Now()
	s.object.Spec.Settings.Exclude = []string{"service/cam*"}
	s.write("web", 2)
	s.start()
	s.write("camera", 5)
	s.awaitReason(v1.ConditionSending, "Unavailable")
	s.change(func(spec *v1.LogShipperSpec) {
		spec.Since = time.Now().Add(time.Hour) // the node's clock is behind
		spec.Settings.URL, spec.Settings.Exclude = "corrected", nil
	})
	s.setAnswer(accept)
	s.write("camera", 1)
	s.write("new", 1)
	s.awaitLines(v1.LogCounts{Sent: 4})
	s.hasReceived("web", 11, 12)
	s.hasReceived("camera", 6, 6)
}

func TestHangingReceiver(t *testing.T) {
	taken, release := make(chan int, 100), make(chan struct{})
	s := newSite(t, func(ctx context.Context, batch []logRecord) exportResult {
		taken <- len(batch)
		select {
		case <-release:
		case <-ctx.Done():
		}
		return exportResult{}
	})
	s.fileSize = 5000
	s.write("web", 10)
	s.start()
	<-taken
	for i := range int64(11) {
		s.write("web", 90)
		s.awaitLines(v1.LogCounts{Waiting: 100 + 90*i})
	}
	close(release)
	s.awaitLines(v1.LogCounts{Sent: 310, Deleted: 690})
	s.awaitReason(v1.ConditionLossless, "Deleted")
}

func TestUncountedLinesAreAGap(t *testing.T) {
	s := newSite(t, accept)
	s.fileSize = 5000
	s.write("web", 100)
	s.start()
	s.awaitLines(v1.LogCounts{Sent: 100})
	s.node.Close()
	s.write("web", 1000)
	s.write("new", 1000)
	s.start()
	s.awaitLines(v1.LogCounts{Sent: 700, Gaps: 2})
}

func TestPruning(t *testing.T) {
	const left = 64 << 10 / 50
	for name, c := range map[string]struct{ limit, sentBefore, deleted int64 }{
		"deleted":                       {0, 100, 4900},
		"shortened beyond the position": {100 << 10, 100, 4900 - left},
		"shortened before the position": {100 << 10, 4500, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, accept)
			s.start()
			s.pruneTo(c.limit)
			s.write("job", int(c.sentBefore))
			s.awaitLines(v1.LogCounts{Sent: c.sentBefore})
			s.setAnswer(refuse)
			s.write("job", 5000-int(c.sentBefore))
			s.must(s.logs.Keep("job", false))
			s.await("a pruned log", func() bool {
				files, _ := filepath.Glob(filepath.Join(s.dir, "logs/.kept/*/current.log"))
				info, err := os.Stat(filepath.Join(files...))
				return err != nil || info.Size() == left*50
			})
			s.node.Close() // a batch that was read before must not get through
			s.setAnswer(accept)
			s.start()
			s.awaitLines(v1.LogCounts{Sent: 5000 - c.deleted, Deleted: c.deleted})
		})
	}
}

func TestBudget(t *testing.T) {
	s := newSite(t, accept)
	s.object.Spec.Settings.DailyBudget = 1000 * lineCost
	s.start()
	s.write("noisy", 5000)
	s.awaitLines(v1.LogCounts{Sent: 800, OverBudget: 4200})
	s.write("quiet", 50)
	s.awaitLines(v1.LogCounts{Sent: 850, OverBudget: 4200})

	s.locked(func() { s.now.Since = 20 * time.Hour })
	s.node.Close()
	s.now = uptime{Boot: "second", Since: 3 * time.Hour}
	s.start()
	s.write("noisy", 1)
	s.awaitLines(v1.LogCounts{Sent: 850, OverBudget: 4201})
	s.awaitReason(v1.ConditionLossless, "OverBudget")

	s.locked(func() { s.now.Since = 4 * time.Hour })
	s.write("noisy", 1)
	s.awaitLines(v1.LogCounts{Sent: 851, OverBudget: 4201})
	s.awaitReason(v1.ConditionLossless, "Lossless")
}

func TestBudgetHoldsAcrossCrashes(t *testing.T) {
	s := newSite(t, accept)
	s.object.Spec.Settings.DailyBudget = 1000 * lineCost
	for i := range 15 {
		s.write(fmt.Sprint("s", i), 100)
		s.start()
		s.await("an end of sending", func() bool {
			return s.status().Lines.Waiting == 0 || s.status().Conditions[0].Reason == "BudgetSpent"
		})
		s.crash()
	}
	lines := 0
	for _, received := range s.received {
		lines += len(received)
	}
	if lines == 0 || lines > 1000 {
		t.Errorf("%d lines were sent, want up to 1000", lines)
	}
}

func TestTooLargeAndRejected(t *testing.T) {
	s := newSite(t, func(_ context.Context, batch []logRecord) exportResult {
		if len(batch) > 0 && batch[0].Text == "000000001" && len(batch) <= 30 {
			return exportResult{Rejected: 2}
		}
		return exportResult{TooLarge: len(batch) > 30}
	})
	s.write("web", 500)
	s.start()
	s.awaitLines(v1.LogCounts{Sent: 498, Rejected: 2})
	s.hasReceived("web", 3, 500)
}

func TestRetryAfter(t *testing.T) {
	for asked, want := range map[time.Duration]time.Duration{5 * time.Minute: 5 * time.Minute, day: time.Hour} {
		s := &shipper{inFlight: &batch{}, batchSize: maxBatch}
		if got := s.finish(exportResult{Err: errors.New("429"), RetryAfter: asked}); got != want || s.batchSize != 0 {
			t.Errorf("pause = %s before a batch of %d, want %s before one line", got, s.batchSize, want)
		}
	}
}

func TestDamagedFiles(t *testing.T) {
	s := newSite(t, accept)
	s.write("web", 10)
	s.start()
	s.awaitLines(v1.LogCounts{Sent: 10})
	s.node.Close()
	s.must(os.Truncate(filepath.Join(s.dir, "logs/web/current.log"), 270))
	s.write("web", 20)
	s.start()
	s.awaitLines(v1.LogCounts{Sent: 35, Gaps: 1})
	s.node.Close()
	s.must(os.Truncate(s.stateFile(), 20))
	s.start()
	s.awaitLines(v1.LogCounts{Sent: 25})
}

func TestIdleShipperSleeps(t *testing.T) {
	s := newSite(t, accept)
	s.write("web", 10)
	s.start()
	s.awaitLines(v1.LogCounts{Sent: 10})
	last, since := s.wakeups.Load(), time.Now()
	s.await("five minutes without a wakeup", func() bool {
		if n := s.wakeups.Load(); n != last {
			last, since = n, time.Now()
		}
		return time.Since(since) > 300*s.node.second
	})
}

func TestFailingProbesSaveNothing(t *testing.T) {
	s := newSite(t, refuse)
	s.setAnswer(func(ctx context.Context, batch []logRecord) exportResult {
		s.node.current()["office-n1"].traffic.Add(1)
		return refuse(ctx, batch)
	})
	s.start()
	before := s.savedState()
	s.await("ten attempts, which take minutes", func() bool { return s.status().BudgetUsed >= 10 })
	if got := s.savedState(); got != before {
		t.Errorf("saved state = %s, want still %s", got, before)
	}
}

func TestLogThatEndedQuietlyIsNoGapAfterCrash(t *testing.T) {
	s := newSite(t, accept)
	s.write("job", 3)
	s.start()
	s.await("saved counts", func() bool { return strings.Contains(s.savedState(), `"lines":{"sent":3}`) })
	s.must(s.logs.Keep("job", false))
	s.await("a saved end", func() bool { return strings.Contains(s.savedState(), `"final":true`) })
	s.crash()
	s.pruneTo(0)
	s.await("a pruned log", func() bool {
		logs, err := s.logs.List()
		return err == nil && len(logs) == 0
	})
	s.start()
	s.awaitLines(v1.LogCounts{Sent: 3})
}

func TestRestoreSendsNoExcludedLines(t *testing.T) {
	s := newSite(t, accept)
	s.object.Spec.Since = time.Now()
	backup := s.object.Spec
	s.start()
	s.change(func(spec *v1.LogShipperSpec) {
		spec.Since = time.Now()
		spec.Settings.Exclude = []string{"service/camera"}
	})
	s.write("camera", 5)
	s.node.Close()
	s.object.Spec = backup
	s.start()
	s.write("camera", 1)
	s.await("a sent line", func() bool { return s.status().Lines.Sent > 0 })
	s.hasReceived("camera", 6, 6)
}

func TestBatchesGrowAgainOnTheNextDay(t *testing.T) {
	s := &shipper{inFlight: &batch{size: 200}, node: &Node{uptime: func() uptime { return uptime{Since: day} }}}
	s.finish(exportResult{TooLarge: true})
	s.advanceClock()
	if s.batchLimit != maxBatch {
		t.Errorf("batchLimit = %d, want %d", s.batchLimit, maxBatch)
	}
}

// Whatever happens, each line is counted once, and those that count as sent have arrived.
func TestEveryLineIsAccountedFor(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, random := newSite(t, accept), rand.New(rand.NewPCG(seed, 0))
			s.fileSize = 5000
			s.start()
			var total, arrived int64
			for range 80 {
				name := fmt.Sprint("s", random.IntN(2))
				switch random.IntN(12) {
				case 0:
					s.setAnswer(accept)
				case 1, 2:
					s.setAnswer(refuse)
				case 3:
					s.must(s.logs.Keep(name, false))
				default:
					s.change(func(spec *v1.LogShipperSpec) { spec.Settings.Site += "x" }) // saves, as a minute would
					lines := random.IntN(190)
					total += int64(lines)
					s.write(name, lines)
					if random.IntN(4) == 0 {
						s.crash()
						s.start()
					}
				}
			}
			s.setAnswer(accept)
			s.await(total, func() bool { return s.status().Lines.Sent+s.status().Lines.Deleted == total })
			s.node.Close()
			for _, lines := range s.received {
				slices.Sort(lines)
				arrived += int64(len(slices.Compact(lines)))
			}
			if got := s.status().Lines; got.Sent > arrived || got.Waiting+got.Gaps != 0 {
				t.Errorf("counts = %+v, but %d lines have arrived", got, arrived)
			}
		})
	}
}
