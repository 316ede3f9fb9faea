package deltas

import (
	"errors"
	"os"
	"testing"
)

func TestEachDeltaIsMadeOnce(t *testing.T) {
	e := must(NewEncoder(t.TempDir()))
	defer e.Close()
	old := text(1, 1<<16)
	layer, bases := blobOf(edited(old)), []Blob{blobOf(old)}
	first := must(e.Encode(t.Context(), layer, bases))
	if second := must(e.Encode(t.Context(), layer, bases)); second != first {
		t.Errorf("the second result is %+v, and the first %+v", second, first)
	}
	os.Remove(first.File)
	if _, err := os.Stat(must(e.Encode(t.Context(), layer, bases)).File); err != nil {
		t.Errorf("after its file was taken away: %v", err)
	}
	for range 2 {
		if _, err := e.Encode(t.Context(), blobOf(noise(1, 1<<16)), bases); !errors.Is(err, ErrNoSaving) {
			t.Errorf("a delta to noise: %v", err)
		}
	}
}
