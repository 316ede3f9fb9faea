package main

import (
	"context"
	"slices"
)

// clusterPackages have tests with several nodes, which take several times the processor time of others.
var clusterPackages = []string{
	"e2e/cluster", "e2e/compose", "e2e/crash", "e2e/network", "e2e/packages", "e2e/release", "e2e/secondday", "e2e/secrets",
}

func (t *test) isCluster() bool { return slices.Contains(clusterPackages, t.pkg) }

// schedule calls run for each test, for up to slots at once. Tests of clusters get half of the slots and start first, since they take
// longest. Once the others are done, they get three quarters. Tests that need the machine for themselves run at the end.
func schedule(ctx context.Context, tests []*test, slots int, run func(*test)) {
	early := slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return t.alone || !t.early })
	others := slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return t.alone || t.early })
	waiting := slices.Concat(early, others)
	done := make(chan *test)
	running, clusters := 0, 0
	for {
		next := slices.IndexFunc(waiting, func(t *test) bool { return t.isCluster() && clusters < max(1, slots/2) })
		if next < 0 {
			next = slices.IndexFunc(waiting, func(t *test) bool { return !t.isCluster() })
		}
		onlyClustersRemain := next < 0 && len(waiting) > 0 && running == clusters
		if onlyClustersRemain && clusters < slots*3/4 {
			next = 0
		}
		if next >= 0 && running < slots && ctx.Err() == nil {
			t := waiting[next]
			waiting = slices.Delete(waiting, next, next+1)
			if running++; t.isCluster() {
				clusters++
			}
			go func() { run(t); done <- t }()
			continue
		}
		if running == 0 {
			break
		}
		if running--; (<-done).isCluster() {
			clusters--
		}
	}
	for _, t := range tests {
		if t.alone && ctx.Err() == nil {
			run(t)
		}
	}
}
