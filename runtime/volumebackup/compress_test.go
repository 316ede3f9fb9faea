package volumebackup

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"

	"warren.io/warren/runtime/encryption"
)

// TestSqueeze: blocks can be decompressed whatever their compression is.
func TestSqueeze(t *testing.T) {
	z, err := newCompressor()
	must(t, err)
	defer z.zstd.Close()
	un, err := newDecoder()
	must(t, err)
	defer un.Close()
	noise := make([]byte, blockSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	lines := bytes.Repeat([]byte("INSERT INTO orders VALUES (1, 'somebody');\n"), blockSize/43)
	for _, slow := range []bool{false, true} {
		z.slow.Store(slow)
		if out := z.compress(noise, nil); out != nil {
			t.Errorf("slow: %t: %d bytes of noise became %d", slow, len(noise), len(out))
		}
		for _, block := range [][]byte{lines, []byte(`{"entries":3,"entries":3,"entries":3,"entries":3}`)} {
			packed := z.compress(block, make([]byte, 5))
			if packed == nil {
				t.Fatalf("slow: %t: %d bytes were left as they are", slow, len(block))
			}
			if (packed[0] == s2Magic) == slow {
				t.Errorf("slow: %t: it begins with %q", slow, packed[0])
			}
			if got, err := decompress(un, make([]byte, 0, 7), packed); err != nil || !bytes.Equal(got, block) {
				t.Errorf("slow: %t: %d bytes became %d, %v", slow, len(block), len(got), err)
			}
		}
	}
	for _, bad := range [][]byte{{s2Magic}, {s2Magic, 0xff, 0xff, 0xff, 0xff, 0x0f}, append([]byte{s2Magic}, s2.Encode(nil, lines)[:100]...)} {
		if out, err := decompress(un, nil, bad); err == nil {
			t.Errorf("%x became %d bytes", bad, len(out))
		}
	}
}

// TestSlowTakersGetLess: a slow receiver gets smaller blocks, and larger ones again when it is fast.
func TestSlowTakersGetLess(t *testing.T) {
	z, err := newCompressor()
	must(t, err)
	defer z.zstd.Close()
	now := time.Unix(1e9, 0)
	z.now, z.since = func() time.Time { return now }, now
	takes := func(wait, write time.Duration, slow bool) {
		t.Helper()
		for range 40 {
			now = now.Add(wait)
			_, err := z.time(func() (int, error) { now = now.Add(write); return 0, nil })
			must(t, err)
		}
		if z.slow.Load() != slow {
			t.Errorf("blocks that take %v to write and are waited for for %v: slow is %t", write, wait, !slow)
		}
	}
	takes(time.Millisecond, time.Microsecond, false)
	takes(time.Microsecond, time.Millisecond, true)
	takes(time.Millisecond, time.Microsecond, false)
}

// TestFirstFormat: format 1 only has zstd.
func TestFirstFormat(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root restores owners")
	}
	f, err := os.Open("testdata/format1.volume")
	must(t, err)
	defer f.Close()
	r, err := Open(f, secret)
	must(t, err)
	if r.About.Format != 1 {
		t.Fatalf("%+v", r.About)
	}
	dir := t.TempDir()
	must(t, r.Restore(t.Context(), dir, &RestoreProgress{}, never))
	for name, want := range map[string]string{"a/lines": strings.Repeat("INSERT INTO orders VALUES (1, 'somebody');\n", 40000), "b": "short\n"} {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
			t.Errorf("%s has %d bytes, not %d: %v", name, len(got), len(want), err)
		}
	}
}

// TestLaterFormat: the error for a later format names the version of warren that can read it.
func TestLaterFormat(t *testing.T) {
	var out bytes.Buffer
	out.Write(locked.Header())
	f := frame{}
	f.plain = true
	f.seal(locked, nil, []byte(`{"format":3,"warren":"0.9"}`))
	out.Write(f.data)
	if _, err := OpenWithKey(&out, locked.Key()); err == nil || errors.Is(err, encryption.ErrDamaged) || !strings.Contains(err.Error(), "use warren 0.9") {
		t.Error(err)
	}
}
