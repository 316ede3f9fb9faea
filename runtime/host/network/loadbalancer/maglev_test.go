package loadbalancer

import (
	"maps"
	"slices"
	"testing"
)

func some(n int) []backend {
	out := make([]backend, n)
	for i := range out {
		out[i] = backend{[4]byte{10, 0, byte(i / 250), byte(i % 250)}, 80}
	}
	return out
}

func shares(slots []backend) map[backend]int {
	out := map[backend]int{}
	for _, t := range slots {
		out[t]++
	}
	return out
}

// TestSharesAreEven: the shares of tasks differ by at most one slot.
func TestSharesAreEven(t *testing.T) {
	for n := 1; n <= 1000; n = n*5/4 + 1 {
		for _, sticky := range []bool{false, true} {
			w := pool{sticky: sticky, backends: some(n)}
			slots := w.assignSlots()
			got := shares(slots)
			if len(got) != n {
				t.Errorf("%d tasks: %d have a slot", n, len(got))
			}
			for _, k := range got {
				if least := len(slots) / n; k < least || k > least+1 {
					t.Errorf("%d tasks in %d slots: one has %d", n, len(slots), k)
				}
			}
		}
	}
}

// TestFewSlotsMove: when one of ten tasks is removed, few clients of the others get another task.
func TestFewSlotsMove(t *testing.T) {
	all := some(10)
	before := pool{sticky: true, backends: all}.assignSlots()
	after := pool{sticky: true, backends: slices.Delete(slices.Clone(all), 3, 4)}.assignSlots()
	moved := 0
	for i := range before {
		if before[i] != all[3] && before[i] != after[i] {
			moved++
		}
	}
	if moved > len(before)/20 {
		t.Errorf("%d of %d slots moved between tasks that stayed", moved, len(before))
	}
}

// Tasks come and go as in an update, and then the service is scaled across all sizes of tables.
func TestInheritedSlots(t *testing.T) {
	f, all := frontend{[4]byte{10, 1, 0, 5}, tcp, 80}, some(40)
	var steps [][]backend
	for i := range 10 {
		steps = append(steps, all[i:i+10], all[i:i+11])
	}
	updateSteps := len(steps)
	steps = append(steps, all[:2], all[:20], all, all[5:12], all[:1], all[:3])

	was, kernel := map[frontend]pool{}, elementsOf(nil)
	for step, backends := range steps {
		is := map[frontend]pool{f: pool{backends: backends}.inherit(was[f].assignSlots())}
		drop, add := elementsBeyond(was, is), elementsBeyond(is, was)
		for _, set := range sets {
			for key := range drop[set] {
				delete(kernel[set], key)
			}
			maps.Copy(kernel[set], add[set])
		}
		restarted := map[frontend]pool{f: pool{backends: backends}.inherit(kernel.smallTableOf(f))}
		if !maps.EqualFunc(kernel, elementsOf(is), maps.Equal) || !maps.EqualFunc(kernel, elementsOf(restarted), maps.Equal) {
			t.Fatalf("step %d: the kernel differs from what this process, or the next one, wants", step)
		}
		slots := is[f].assignSlots()
		counts, least := shares(slots), len(slots)/len(backends)
		for _, b := range backends {
			if counts[b] < least || counts[b] > least+1 || len(counts) != len(backends) {
				t.Fatalf("step %d: shares of %d tasks = %v", step, len(backends), counts)
			}
		}
		if moved := len(add[onePort.slots]); step > 0 && step < updateSteps && moved > least+1 {
			t.Errorf("step %d: %d slots moved, want the share of one task", step, moved)
		}
		was = is
	}
}

// TestEntriesAndBack: elements can be converted back.
func TestEntriesAndBack(t *testing.T) {
	want := map[frontend]pool{{[4]byte{10, 1, 0, 5}, tcp, 80}: {backends: some(3)}, {protocol: 17, port: 53}: {backends: some(1)}}
	got := elementsOf(want).pools()
	for f, w := range want {
		have := slices.SortedFunc(slices.Values(got[f].backends), func(a, b backend) int { return int(a.address[3]) - int(b.address[3]) })
		if !slices.Equal(have, w.backends) {
			t.Errorf("%v: %v, want %v", f, have, w.backends)
		}
	}
	if len(got) != len(want) {
		t.Errorf("%v", got)
	}
}
