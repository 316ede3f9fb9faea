package cachestore

import (
	"fmt"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestReportDoesNotEncodeTheSpec(t *testing.T) {
	const variables = 1000
	base := meta.New[v1.Task]("web-1-1")
	for i := range variables {
		base.Spec.Env = append(base.Spec.Env, v1.EnvVar{Name: fmt.Sprint("V", i), Value: "x"})
	}
	ready := meta.CloneOf(base)
	ready.Status.Ready = true
	allocations := testing.AllocsPerRun(5, func() {
		local, err := localPatch(base, ready)
		if err != nil {
			t.Fatal(err)
		}
		got, err := (&entry{base: base, local: local}).merged(v1.Kinds, base.Key())
		if err != nil {
			t.Fatal(err)
		}
		if paths := meta.Diff(got, ready); len(paths) > 0 {
			t.Fatalf("the merged task differs in %v", paths)
		}
	})
	if allocations >= variables {
		t.Errorf("%.0f allocations, want fewer than one for each variable", allocations)
	}
}
