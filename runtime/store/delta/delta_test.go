package delta

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
)

func TestRandomTexts(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	parts := []string{`"`, `\`, `\"`, `{"name":`, `"web-1"`, `,`, `}`, `1`, `20481`, "\xff", `"a longer value"`}
	edit := func(text []byte) []byte {
		for range rng.IntN(20) {
			at := rng.IntN(len(text) + 1)
			text = slices.Concat(text[:at], []byte(parts[rng.IntN(len(parts))]), text[min(len(text), at+rng.IntN(4)):])
		}
		return text
	}
	var cache Cache
	for range 5000 {
		base := edit(nil)
		text := edit(base)
		d := cache.Make(base, text)
		if got, err := Apply(base, d, len(text)); err != nil || !bytes.Equal(got, text) {
			t.Fatalf("from %q: got %q, %v, want %q", base, got, err, text)
		}
		if _, err := Apply(base, d, len(text)-1); !errors.Is(err, ErrMismatch) {
			t.Fatalf("a text above the limit: %v", err)
		}
		for _, wrong := range [][2][]byte{{edit(base), d}, {base, edit(d)}, {base, d[:rng.IntN(len(d))]}} {
			if got, err := Apply(wrong[0], wrong[1], 1<<20); err == nil && !bytes.Equal(got, text) {
				t.Fatalf("base %q and delta %q give %q, want an error or %q", wrong[0], wrong[1], got, text)
			}
		}
	}
}

// Nodes of other releases read and write this format.
func TestFormat(t *testing.T) {
	got, err := Apply([]byte("..345..78"), []byte("\x83\x92\x06\xe3"+"\x0212\x03\x04"+"\x016\x02\x04"+"\x019"), 9)
	if string(got) != "123456789" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestSizeDoesNotRevealPartsOfValues(t *testing.T) {
	const password = `correct\"horse,1234567:battery`
	object := func(value, message string) []byte {
		return fmt.Appendf(nil, `{"value":"%s","message":"%s"}`, value, message)
	}
	size := func(value, guess string) int { return len(Make(object(value, "ok"), object(value, guess))) }
	for i := range len(password) {
		prefix := strings.TrimSuffix(password[:i], `\`)
		for _, guess := range []string{prefix, prefix + "?", password + "?", "?" + password} {
			if near, far := size(password, guess), size(strings.Repeat("x", len(password)), guess); near != far {
				t.Errorf("%q takes %d bytes beside a similar value, and %d beside another", guess, near, far)
			}
		}
	}
}

func TestCacheMakesDeltaOnce(t *testing.T) {
	var c Cache
	base, text := []byte(`{"turn":1}`), []byte(`{"turn":2}`)
	if n := testing.AllocsPerRun(10, func() { c.Make(base, text) }); n != 0 {
		t.Errorf("%v allocations for a known delta, want 0", n)
	}
}

func TestReceiversShareLargeDelta(t *testing.T) {
	text := []byte("[0")
	for i := range 50_000 {
		text = fmt.Appendf(text, ",%d", i)
	}
	var c Cache
	var receivers sync.WaitGroup
	deltas := make([][]byte, 20)
	for i := range deltas {
		receivers.Go(func() { deltas[i] = c.Make(nil, text) })
	}
	receivers.Wait()
	for i, d := range deltas {
		if &d[0] != &deltas[0][0] {
			t.Fatalf("a delta of %d bytes was made again for receiver %d", len(d), i)
		}
	}
}

func TestCacheIsBounded(t *testing.T) {
	for size, count := range map[int]int{10: 3 * generationDeltas, generationBytes / 8: 24} {
		var c Cache
		text := func(i int) []byte { return fmt.Appendf(nil, `"%0*d"`, size, i) }
		var deltas [][]byte
		for i := range count {
			deltas = append(deltas, c.Make(nil, text(i)))
			if last := max(i-1, 0); &c.Make(nil, text(last))[0] != &deltas[last][0] {
				t.Fatalf("delta %d of %d bytes was displaced by the next one", last, size)
			}
		}
		if &c.Make(nil, text(0))[0] == &deltas[0][0] {
			t.Errorf("the first of %d deltas of %d bytes is still kept", count, size)
		}
	}
}

func TestMakeLeavesLittleGarbage(t *testing.T) {
	text := bytes.Repeat([]byte(`{"task":"web-1","port":80},`), 40)
	least := ^uint64(0) // a pool may drop what it was given
	for range 20 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		Make(text, text)
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	if most := uint64(5 * len(text)); least > most {
		t.Errorf("a delta allocates %d bytes, want at most %d", least, most)
	}
}
