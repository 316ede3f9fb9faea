package agent

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/runtime/host"
)

func TestFitnessIsExaminedUntilMended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var looks, changes atomic.Int32
		f := &fitness{onChange: func() { changes.Add(1) }}
		f.follow(t.Context(), func() host.Fitness {
			if looks.Add(1) <= 3 {
				return host.Fitness{Unfit: "no bridge"}
			}
			return host.Fitness{}
		}, func(host.Fitness) {})
		if got := f.get().Unfit; got != "no bridge" {
			t.Errorf("at the start: unfit = %q, want no bridge", got)
		}
		<-time.After(time.Hour)
		if got := f.get().Unfit; got != "" || looks.Load() != 4 || changes.Load() != 2 {
			t.Errorf("unfit = %q after %d looks and %d changes, want nothing after 4 and 2", got, looks.Load(), changes.Load())
		}
	})
}

func TestFailuresOfParts(t *testing.T) {
	changes := 0
	f := &fitness{onChange: func() { changes++ }, failures: map[string]string{}}
	for _, err := range []error{nil, errors.New("port in use"), errors.New("port in use")} {
		f.setFailure("mesh", "no tunnels", err)
	}
	if got := f.get().Problems; !slices.Equal(got, []string{"no tunnels: port in use"}) || changes != 1 {
		t.Errorf("problems = %q after %d changes, want one of each", got, changes)
	}
	if f.setFailure("mesh", "no tunnels", nil); len(f.get().Problems) > 0 || changes != 2 {
		t.Errorf("problems = %q after %d changes, want none after 2", f.get().Problems, changes)
	}
}

func TestExcusedNodeHasNoObstacle(t *testing.T) {
	f := &fitness{examined: host.Fitness{HostNetworkOnly: "no veth"}}
	if got := f.obstacle(); got != "no veth" {
		t.Errorf("obstacle = %q, want no veth", got)
	}
	f.excused.Store(true)
	if got := f.obstacle(); got != "" {
		t.Errorf("excused: obstacle = %q, want none", got)
	}
}
