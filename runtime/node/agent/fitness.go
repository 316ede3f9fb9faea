package agent

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/idle"
)

// fitnessInterval is the time between two looks whether a fault of the machine has been mended. Nothing reports that.
const fitnessInterval = 15 * time.Second

// fitness collects what is wrong with the machine.
type fitness struct {
	onChange func()
	excused  atomic.Bool // the node does its job whatever the machine lacks

	mu       sync.Mutex
	examined host.Fitness
	failures map[string]string // by the part of the agent that has them
}

// get does not touch the machine.
func (f *fitness) get() host.Fitness {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := f.examined
	all.Problems = slices.Clone(all.Problems)
	for _, part := range meta.SortedKeys(f.failures) {
		all.Problems = append(all.Problems, f.failures[part])
	}
	return all
}

// obstacle returns why the node cannot do its job on this machine, or "".
func (f *fitness) obstacle() string {
	if f.excused.Load() {
		return ""
	}
	now := f.get()
	return cmp.Or(now.Unfit, now.HostNetworkOnly)
}

func (f *fitness) fails(part string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failures[part] != ""
}

// setFailure records that a part fails with a consequence, or with nil that it works.
func (f *fitness) setFailure(part, consequence string, err error) {
	f.mu.Lock()
	before := f.failures[part]
	if delete(f.failures, part); err != nil {
		f.failures[part] = consequence + ": " + err.Error()
	}
	changed := before != f.failures[part]
	f.mu.Unlock()
	if changed {
		f.onChange()
	}
}

// follow records a result of examine before it returns, and further ones until nothing is wrong. It reports each change.
func (f *fitness) follow(ctx context.Context, examine func() host.Fitness, report func(host.Fitness)) {
	look := func() (isSound bool) {
		now := examine()
		f.mu.Lock()
		before := f.examined
		f.examined = now
		f.mu.Unlock()
		if !reflect.DeepEqual(before, now) {
			report(now)
			f.onChange()
		}
		return reflect.ValueOf(now).IsZero()
	}
	if look() {
		return
	}
	go func() { // Stop must not wait for a stalled disk
		for idle.Wait(ctx, fitnessInterval) {
			if look() {
				return
			}
		}
	}()
}

// reportFitness tells the log. The controller of the Node tells the cluster.
func (a *Agent) reportFitness(f host.Fitness) {
	for _, problem := range f.Problems {
		a.Log.Error(errors.New(problem), "this machine has a problem")
	}
	if cause := cmp.Or(f.Unfit, f.HostNetworkOnly); cause != "" {
		a.Log.Error(errors.New(cause), "this machine cannot run tasks")
	} else if len(f.Problems) == 0 {
		a.Log.Info("this machine passes its checks again")
	}
}
