package tasklog

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// saveRecords writes a log whose two streams take turns, with about one line in ten in several records.
func saveRecords(t *testing.T, seed uint64, records int) (dir string) {
	t.Helper()
	var file strings.Builder
	random := rand.New(rand.NewPCG(seed, 0))
	write := func(stream, tag string, i int) {
		fmt.Fprintf(&file, "2026-01-02T03:04:05Z %s %s %d%s\n", stream, tag, i, strings.Repeat("x", random.IntN(2000)))
	}
	for i := range records {
		stream, tag := "stdout", "F"
		if random.IntN(3) == 0 {
			stream = "stderr"
		}
		if random.IntN(10) == 0 {
			tag = "P"
		}
		write(stream, tag, i)
	}
	write("stdout", "F", records)
	write("stderr", "F", records)
	dir = t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, current), []byte(file.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestTailIsTheEndOfTheWhole(t *testing.T) {
	for seed := range uint64(10) {
		dir := saveRecords(t, seed, 400)
		whole := readAll(t, dir, all)
		for _, n := range []int{0, 1, 10, 25, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 240, 1000} { // the first look has about 30 lines
			if got, want := readAll(t, dir, Options{Tail: n}), whole[max(len(whole)-n, 0):]; !slices.Equal(got, want) {
				t.Errorf("seed %d, tail %d: got %.6q, want %.6q", seed, n, got, want)
			}
		}
	}
}

func TestTailCostsNoMoreForALongLog(t *testing.T) {
	cost := func(records int) float64 {
		dir := saveRecords(t, 1, records)
		return testing.AllocsPerRun(1, func() { readAll(t, dir, Options{Tail: 10}) })
	}
	if short, long := cost(100), cost(3000); long > 2*short {
		t.Errorf("%.0f allocations, and %.0f for a log of 30 times the length", short, long)
	}
}
