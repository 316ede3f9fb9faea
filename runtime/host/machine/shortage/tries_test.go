package shortage

import (
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

func TestTryIsNotChargedForOthers(t *testing.T) {
	const fall = 16 * mebibyte
	for name, c := range map[string]struct {
		own, others int64
		isStopped   bool
	}{
		"the victim adds to its log":     {own: 4096, others: fall},
		"it writes beside a busy victim": {own: fall, others: 10 * fall, isStopped: true},
		"it allocates without a write":   {others: 4096, isStopped: true},
	} {
		others, isMeasured := int64(100*fall), false
		tracker := Tracker{Resource: v1.SharedDisk, WrittenByOthers: func(string) int64 { return others }}
		last := &Eviction{Victims: []string{"db"}, Room: 64 * mebibyte}
		tasks := []Task{{Name: "queue", Service: "queue", StartedAt: boot, Last: last}, {Name: "db", Service: "db"}}
		measure := func(time.Time, bool) Usage {
			isMeasured = true
			return Usage{Tasks: tasks}
		}
		level := Level{Free: 60 * mebibyte, Size: 2000 * mebibyte}
		tracker.Observe(boot, level, tasks, measure)
		tasks[0].Written, others, level.Free = c.own, others+c.others, level.Free-fall
		plan := tracker.Observe(boot.Add(time.Second), level, tasks, measure)
		if isStopped := plan.Evict != nil; isStopped != c.isStopped || isMeasured == isStopped {
			t.Errorf("%s: eviction = %+v; the others are measured: %t", name, plan.Evict, isMeasured)
		}
	}
}

func TestTryOfRootOnAFullDisk(t *testing.T) {
	const much = 16 * mebibyte
	for name, c := range map[string]struct {
		written, fall int64
		isStopped     bool
	}{
		"it writes to the room of root":        {written: much, fall: much, isStopped: true},
		"it recovers in place beside the node": {written: much, fall: mebibyte},
		"another program writes there":         {written: 4096, fall: much},
	} {
		tracker := Tracker{Resource: v1.SharedDisk}
		last := &Eviction{Victims: []string{"db"}, Room: 64 * mebibyte}
		tasks := []Task{{Name: "queue", Service: "queue", StartedAt: boot, Last: last}, {Name: "db", Service: "db"}}
		measure := func(time.Time, bool) Usage { return Usage{Tasks: tasks} }
		level := Level{ForRoot: 60 * mebibyte, Size: 2000 * mebibyte}
		tracker.Observe(boot, level, tasks, measure)
		tasks[0].Written, level.ForRoot = c.written, level.ForRoot-c.fall
		if plan := tracker.Observe(boot.Add(time.Second), level, tasks, measure); (plan.Evict != nil) != c.isStopped {
			t.Errorf("%s: eviction = %+v", name, plan.Evict)
		}
	}
}

func TestTryThatBeganBeforeTheFirstLook(t *testing.T) {
	const much = 60 * mebibyte
	for name, c := range map[string]struct {
		written, free int64
		isStopped     bool
	}{
		"it has filled the disk":       {written: much, isStopped: true},
		"it has recovered in place":    {written: much, free: much},
		"another has filled that disk": {written: 4096},
	} {
		tracker := Tracker{Resource: v1.SharedDisk}
		last := &Eviction{Victims: []string{"db"}, Room: 64 * mebibyte}
		tasks := []Task{{Name: "queue", Service: "queue", StartedAt: boot, Last: last, Written: c.written}, {Name: "db", Service: "db"}}
		measure := func(time.Time, bool) Usage { return Usage{Tasks: tasks} }
		plan := tracker.Observe(boot.Add(time.Second), Level{Free: c.free, Size: 2000 * mebibyte}, tasks, measure)
		if (plan.Evict != nil) != c.isStopped {
			t.Errorf("%s: eviction = %+v", name, plan.Evict)
		}
	}
}

func TestEndlessTriesLeaveRoom(t *testing.T) {
	for _, cost := range []int64{mebibyte / 4, mebibyte, 2 * mebibyte} {
		f := facts{thresholds: thresholdsOf(v1.SharedDisk, 8000*mebibyte), resource: v1.SharedDisk, now: boot}
		last := &Eviction{Room: f.floor}
		for f.free = f.floor; f.now.Sub(boot) < 365*day; f.now = f.now.Add(last.Hold) {
			f.free -= cost
			u := user{Task: Task{StartedAt: f.now, Last: last}, gain: cost}
			last = f.end(u, v1.ReasonEvicted, u.Task, nil)
			age := f.now.Sub(boot)
			if f.free < f.step() || last.Hold > 4*max(age, maxBackoff) {
				t.Fatalf("after %s, tries of %d bytes leave %d, and wait for %s", age, cost, f.free, last.Hold)
			}
		}
	}
}
