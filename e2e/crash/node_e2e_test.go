//go:build e2e

package crash

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

// node is a node that is killed and restarted.
type node struct {
	*harness.Node
	store *client.Store
}

// newNode starts a node with the image on a fresh host.
func newNode(t *testing.T) *node {
	t.Helper()
	n := bareNode(t)
	n.StartAlone()
	n.ready()
	if err := n.importImage(t.Context()); err != nil {
		t.Fatal(err)
	}
	return n
}

// bareNode makes a node that has never been started.
func bareNode(t *testing.T) *node {
	t.Helper()
	n := &node{Node: harness.New(t).Add("n")}
	n.store = n.Store()
	t.Cleanup(func() { _ = n.store.Close() })
	return n
}

func (n *node) importImage(ctx context.Context) error {
	archive, err := os.Open(artifacts.HelloTar)
	if err != nil {
		return err
	}
	defer archive.Close()
	_, err = n.store.Host.ImportImage(ctx, archive, host.ImportOptions{})
	return err
}

// ready waits until the node leads and all its checks pass.
func (n *node) ready() {
	n.T.Helper()
	n.AwaitSeeing("warren is ready", func() (string, bool) {
		why := n.unready(n.T.Context())
		return why, why == ""
	})
}

func (n *node) unready(ctx context.Context) string {
	info, err := n.store.Info(ctx)
	if err != nil {
		return err.Error()
	}
	if !info.Leader {
		return "warren does not lead"
	}
	for _, c := range info.Ready {
		if !c.OK {
			return fmt.Sprintf("warren is not ready: %s: %s", c.Name, c.Message)
		}
	}
	return ""
}

// await waits for the moment of a kill.
func (n *node) await(m moment, begun <-chan int) {
	for write := range begun {
		if write >= m.write {
			break
		}
	}
	timer := time.NewTimer(m.after)
	defer timer.Stop()
	if m.commits == 0 {
		<-timer.C
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	_, revision, err := n.store.List(ctx)
	if err != nil {
		return
	}
	batches := n.store.Watch(ctx, revision)
	for seen := 0; seen < m.commits; seen++ {
		select {
		case <-timer.C:
			return
		case <-batches:
		}
	}
}

// injectFault kills what the round says and returns the affected tasks.
func (n *node) injectFault(r *round) (map[string]bool, error) {
	victims := map[string]bool{}
	if r.kind.hits(allProcesses) || r.kind.hits(powerCut) {
		victims[allProcesses] = true
		return victims, n.killAll(r)
	}
	processes, err := n.Processes()
	if err != nil {
		return nil, err
	}
	for _, p := range n.targets(r, processes) {
		for _, task := range p.Tasks() {
			victims[task] = true
		}
		if err := syscall.Kill(p.PID, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			return nil, err
		}
	}
	if r.kind.hits(warrenProcess) {
		n.KillWarren() // it may still have been nsenter
	}
	return victims, nil
}

func (n *node) killAll(r *round) error {
	end := n.Kill
	if r.kind.hits(powerCut) {
		end = func(...testbed.Kind) error { return n.Reboot() }
	}
	err := end()
	n.AwaitExit()
	return err
}

func (n *node) targets(r *round, all []testbed.Process) (targets []testbed.Process) {
	of := func(k testbed.Kind) []testbed.Process {
		return slices.DeleteFunc(slices.Clone(all), func(p testbed.Process) bool { return p.Kind != k || p.Kind != testbed.Warren && len(p.Tasks()) == 0 })
	}
	one := func(some []testbed.Process) []testbed.Process {
		if len(some) == 0 {
			return nil
		}
		return some[int(r.pick*float64(len(some))):][:1]
	}
	if r.kind.hits(warrenProcess) {
		targets = of(testbed.Warren)
	}
	switch {
	case r.kind.hits(oneShim):
		targets = append(targets, one(of(testbed.Shim))...)
	case r.kind.hits(allShims):
		targets = append(targets, of(testbed.Shim)...)
	case r.kind.hits(oneTask):
		targets = append(targets, one(of(testbed.Task))...)
	}
	return targets
}

// startAgain starts warren with the same directories, and in some rounds kills it once more during its start.
func (n *node) startAgain(t *testing.T, r *round) {
	t.Helper()
	n.StartAlone()
	if r.again > 0 {
		time.Sleep(r.again) // its progress by then is the subject of the test
		n.KillWarren()
		n.StartAlone()
	}
	n.ready()
}
