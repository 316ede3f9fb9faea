package targettest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"

	"warren.io/warren/runtime/addons/backups/target"
)

// Noise returns bytes that depend only on the seed.
func Noise(seed byte, size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(data) // never fails
	return data
}

// MustPut stores an object.
func MustPut(t *testing.T, to target.Target, name string, data []byte) {
	t.Helper()
	if err := to.Put(t.Context(), name, data); err != nil {
		t.Fatal(err)
	}
}

// Holds checks the content of an object.
func Holds(t *testing.T, to target.Target, name string, want []byte) {
	t.Helper()
	if got, err := to.Get(t.Context(), name, 0, target.All); err != nil || !bytes.Equal(got, want) {
		t.Errorf("Get(%s) = %d bytes, %v; want the %d that were put", name, len(got), err, len(want))
	}
}

// Lists checks the names and sizes in a folder.
func Lists(t *testing.T, to target.Target, folder string, want map[string]int64) {
	t.Helper()
	got := map[string]int64{}
	err := to.List(t.Context(), folder, func(o target.Object) error {
		if _, twice := got[o.Name]; twice {
			return fmt.Errorf("%s is listed twice", o.Name)
		}
		got[o.Name] = o.Size
		return nil
	})
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("List(%q) = %d objects %.300s, %v; want %d", folder, len(got), fmt.Sprint(got), err, len(want))
	}
}

// Conformance checks that an empty target keeps the promises of target.Target.
func Conformance(t *testing.T, to target.Target) {
	Lists(t, to, "", nil)
	t.Run("listings", func(t *testing.T) { listings(t, to) })
	t.Run("ranges", func(t *testing.T) { ranges(t, to) })
	t.Run("refusals", func(t *testing.T) { refusals(t, to) })
	t.Run("writers", func(t *testing.T) { writers(t, to) })
}

func listings(t *testing.T, to target.Target) {
	MustPut(t, to, "top", Noise(2, 100)) // is replaced
	all := map[string]int64{"top": 1, "a/empty": 0, "a/b/c/deep": 3, "ab/x.y_z-1": 4}
	for name, size := range all {
		MustPut(t, to, name, Noise(1, int(size)))
		Holds(t, to, name, Noise(1, int(size)))
	}
	Lists(t, to, "", all)
	Lists(t, to, "a", map[string]int64{"a/empty": 0, "a/b/c/deep": 3})
	Lists(t, to, "a/b/", map[string]int64{"a/b/c/deep": 3})
	Lists(t, to, "no/such", nil)
	enough := errors.New("enough")
	if err := to.List(t.Context(), "", func(target.Object) error { return enough }); !errors.Is(err, enough) {
		t.Errorf("List = %v, want the error of the function", err)
	}
	if err := to.List(t.Context(), "", func(o target.Object) error { return to.Delete(t.Context(), o.Name) }); err != nil {
		t.Error(err)
	}
	Lists(t, to, "", nil)
}

func ranges(t *testing.T, to target.Target) {
	const size = 3<<20 + 17
	data := Noise(3, size)
	MustPut(t, to, "large", data)
	for _, r := range []struct{ offset, length, want int64 }{
		{0, target.All, size}, {0, 1, 1}, {5, 0, 0}, {70_001, 200_000, 200_000}, {size - 9, target.All, 9},
		{size - 9, 100, 9}, {size, 1, 0}, {size + 9, target.All, 0},
	} {
		got, err := to.Get(t.Context(), "large", r.offset, r.length)
		if err != nil || !bytes.Equal(got, data[min(r.offset, size):][:r.want]) {
			t.Errorf("%+v: got %d bytes, %v", r, len(got), err)
		}
	}
}

func refusals(t *testing.T, to target.Target) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := to.Put(ended, "missing", nil); err == nil {
		t.Error("Put ignores the end of its context")
	}
	for _, name := range []string{"missing", "no/such/object"} {
		if _, err := to.Get(t.Context(), name, 0, target.All); !errors.Is(err, target.ErrNotFound) {
			t.Errorf("Get(%s) = %v, want ErrNotFound", name, err)
		}
		if err := to.Delete(t.Context(), name); err != nil {
			t.Errorf("Delete(%s) = %v, want nil", name, err)
		}
	}
	for _, name := range []string{"", "a/../b", "a//b", "a/", ".tmp/x", "Upper", `a\b`, "a:b", "dot."} {
		if err := to.Put(t.Context(), name, nil); err == nil {
			t.Errorf("Put accepts the name %q", name)
		}
	}
}

// writers share a new folder, and none sees a part of another's object.
func writers(t *testing.T, to target.Target) {
	const count, size = 6, 300_000
	var all sync.WaitGroup
	for i := range byte(count) {
		all.Go(func() {
			name := fmt.Sprint("new/folder/", i)
			if err := to.Put(t.Context(), name, Noise(i, size)); err != nil {
				t.Error(err)
			}
			Holds(t, to, name, Noise(i, size))
			next := (i + 1) % count
			got, err := to.Get(t.Context(), fmt.Sprint("new/folder/", next), 0, target.All)
			if !errors.Is(err, target.ErrNotFound) && !bytes.Equal(got, Noise(next, size)) {
				t.Errorf("got %d bytes of an object that is being written, %v", len(got), err)
			}
		})
	}
	all.Wait()
}
