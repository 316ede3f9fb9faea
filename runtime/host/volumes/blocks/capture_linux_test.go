package blocks

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestMappedWritesAreNoticed(t *testing.T) { mappedWrites(newPair(t, t.TempDir(), memoryDir(t))) }

func mappedWrites(p *pair) {
	f, err := os.Create(p.path("table"))
	check(p.t, err)
	defer f.Close()
	_, err = f.Write(noise(1, groupSize))
	check(p.t, err)
	mapped, err := unix.Mmap(int(f.Fd()), 0, groupSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	check(p.t, err)
	defer unix.Munmap(mapped)
	for i := range 6 {
		if i == 3 {
			p.tree.Freeze = p.freeze
		}
		mapped[0]++
		p.sync()
	}
}

func TestFrozenWritersDoNotWaitForTheSink(t *testing.T) {
	p := newPair(t, memoryDir(t), memoryDir(t))
	check(t, writeAt(p.path("table"), []byte("row"), 0))
	data, frozen, key := noise(1, spoolMemory+3*Size+5), false, Key{1}
	p.tree.Freeze = func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
		frozen = true
		defer func() { frozen = false }()
		return 0, errors.Join(writeAt(p.path("table"), data, 0), work(ctx))
	}
	stored := map[Hash]string{}
	r, err := p.tree.Capture(t.Context(), Options{Key: key, MaxPause: time.Minute, Sink: func(b Block) error {
		if frozen {
			return errors.New("the sink was called during the freeze")
		}
		stored[key.Sum(b.Data)] = string(b.Data)
		return nil
	}})
	check(t, err)
	var got strings.Builder
	check(t, r.Index.Find("table").Blocks.Each(func(_ int64, h Hash) error {
		_, err := got.WriteString(stored[h])
		return err
	}))
	if got.String() != string(data) {
		t.Error("the sink's blocks do not make up the file")
	}
}

func TestLimitsAreReportedWithoutAFreeze(t *testing.T) {
	p := newPair(t, memoryDir(t), memoryDir(t))
	check(t, writeAt(p.path("table"), noise(1, groupSize), 0))
	p.tree.Freeze = func(context.Context, func(context.Context) error) (time.Duration, error) {
		return 0, errors.New("frozen in vain")
	}
	_, err := p.roundFrom(func(ctx context.Context, o Options) (Result, error) {
		o.MaxPause = time.Microsecond
		return p.tree.Capture(ctx, o)
	})
	if _, ok := errors.AsType[*PauseError](err); !ok || !strings.Contains(err.Error(), "volume convert") {
		t.Errorf("error = %v, want a PauseError with the remedy", err)
	}
	_, err = p.roundFrom(func(ctx context.Context, o Options) (Result, error) {
		o.limit = 500
		return p.tree.Capture(ctx, o)
	})
	if !errors.Is(err, ErrTooLarge) {
		t.Errorf("error = %v, want ErrTooLarge", err)
	}
}

func TestOverrunThawsAndIsNotRepeated(t *testing.T) {
	pauses := &Pauses{}
	fitting := func(limit time.Duration) *Freezer {
		return &Freezer{Limit: limit, Pauses: pauses, forecast: Forecast{Fits: true}}
	}
	for i := range 2 {
		freezer := fitting(time.Millisecond)
		if freezer.Check(100, false) != nil {
			t.Fatalf("attempt %d is refused", i+1)
		}
		thawed := make(chan struct{})
		freeze := func(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
			defer close(thawed)
			return 0, work(ctx)
		}
		if _, err := freezer.Freeze(t.Context(), freeze, func(context.Context) error { <-thawed; return nil }); err == nil {
			t.Fatal("an overrun is no error")
		}
	}
	if fitting(time.Millisecond).Check(100, false) == nil {
		t.Error("a third attempt is allowed at once")
	}
	if fitting(time.Millisecond).Check(10, false) != nil || fitting(time.Second).Check(100, false) != nil {
		t.Error("an attempt with less data or more time is refused")
	}
}

func TestNumberOfPasses(t *testing.T) {
	for name, c := range map[string]struct {
		forecast func(n int) Forecast
		want     int
	}{
		"short":       {func(n int) Forecast { return Forecast{Pause: shortPause, Fits: true, Work: 1 << 20 >> n} }, 1},
		"steady":      {func(int) Forecast { return Forecast{Pause: time.Second, Fits: true, Work: 100} }, 1},
		"too long":    {func(int) Forecast { return Forecast{Pause: time.Hour, Work: 100} }, 3},
		"calming":     {func(n int) Forecast { return Forecast{Pause: time.Second, Fits: true, Work: 1 << 20 >> n} }, maxPasses},
		"catching up": {func(n int) Forecast { return Forecast{Fits: true, Sent: spoolMemory << 4 >> n} }, 4},
	} {
		freezer, n := &Freezer{}, 0
		for freezer.NeedsPass(c.forecast(n)) {
			n++
		}
		if n != c.want {
			t.Errorf("%s: %d passes before the freeze, want %d", name, n, c.want)
		}
	}
}
