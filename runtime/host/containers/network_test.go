package containers

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
)

// oneTaskNetwork is the network of the task "a". As in the real one, DetachLAN leaves the task confined until
// the next Attach.
type oneTaskNetwork struct {
	host.Network
	host.LAN
	configured              chan struct{}
	isExclusive, isConfined bool
}

func (n *oneTaskNetwork) Configured() <-chan struct{} { return n.configured }

func (n *oneTaskNetwork) Attach(_ context.Context, id string, _ netip.Addr) (host.Attachment, error) {
	n.isConfined = n.isExclusive
	return host.Attachment{ID: id}, nil
}

func (n *oneTaskNetwork) AttachLAN(_ string, want []v1.LANInterface, _ func()) error {
	n.isExclusive, n.isConfined = want[0].Exclusive, want[0].Exclusive
	return nil
}

func (n *oneTaskNetwork) DetachLAN(id string) error {
	if id == "a" {
		n.isExclusive = false
	}
	return nil
}

func (*oneTaskNetwork) LANState(string) host.LANState { return host.LANState{} }

// workerIn returns a worker that has begun an attempt.
func workerIn(t *testing.T, network host.Network, task host.Task) *worker {
	h := &Host{env: &env{ctx: t.Context(), cfg: Config{Network: network}}, table: newTable()}
	return h.newWorker(lifecycle.New(&task))
}

func acquire(w *worker, kind lifecycle.Kind) error {
	return w.perform(lifecycle.Action{Verb: lifecycle.Acquire, Resource: kind}).Err
}

// A node rolls a trial back in the next attempt of the same task, which keeps its network.
func TestRollbackEndsExclusiveLAN(t *testing.T) {
	onTrial := host.Task{Name: "a", Attempt: 1}
	onTrial.Template.LAN = []v1.LANInterface{{Address: "192.0.2.50/24", Exclusive: true}}
	for _, rolledBack := range []host.Task{{Name: "a", Attempt: 2}, {Name: "a_init", Within: "a", Attempt: 1}} {
		network := &oneTaskNetwork{configured: make(chan struct{})}
		close(network.configured)
		for _, task := range []host.Task{onTrial, rolledBack} {
			w := workerIn(t, network, task)
			if err := errors.Join(acquire(w, lifecycle.Network), acquire(w, lifecycle.LAN)); err != nil {
				t.Fatal(err)
			}
			if want := len(task.Template.LAN) > 0; network.isConfined != want || network.isExclusive != want {
				t.Errorf("attempt %d of %s: confined: %t, exclusive: %t, want %t",
					task.Attempt, task.Name, network.isConfined, network.isExclusive, want)
			}
		}
	}
}

// An attempt that is wanted before the node has its network neither fails nor starts, and goes on once it is there.
func TestAttemptAwaitsTheNetwork(t *testing.T) {
	network := &oneTaskNetwork{configured: make(chan struct{})}
	w := workerIn(t, network, host.Task{Name: "a", Attempt: 2})
	err := acquire(w, lifecycle.Network)
	if wait, ok := errors.AsType[lifecycle.Wait](err); !ok || wait.Phase != host.Creating || wait.Message == "" {
		t.Fatalf("without a network: %v, want a wait that says why", err)
	}
	close(network.configured)
	w.await(time.Time{})
	if err := acquire(w, lifecycle.Network); err != nil || w.attachment.ID != "a" {
		t.Errorf("with a network: attachment %q, error %v", w.attachment.ID, err)
	}
}
