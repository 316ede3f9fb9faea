package nodeops

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// retiring is a node that writes down what happens to it.
type retiring struct {
	*machine
	*Retirement
	UpdateLocks
	name, token         string
	steps               *[]string
	obstacles, holders  []string
	isLocked, isWatched bool
	diskFailure         error
}

func newRetiring(name string, steps *[]string, others ...*retiring) *retiring {
	n := &retiring{machine: newMachine(name), name: name, steps: steps}
	n.Locks = func() UpdateLocks { return n }
	n.Retirement = &Retirement{
		Box: n, Obstacles: func(context.Context) []string { return n.obstacles },
		StopTasks: func(context.Context) error {
			time.Sleep(time.Second)
			return nil
		},
		Restart: func(context.Context) error { return n.note("restart") },
		Router:  &Router{Local: &n.Local, Store: memstore.New(), CheckManager: func() error { return nil }},
	}
	n.Router.Dial = func(node string) (server.NodeOperations, error) {
		i := slices.IndexFunc(others, func(other *retiring) bool { return other.name == node })
		if i < 0 {
			return nil, store.ErrUnavailable
		}
		return struct {
			server.NodeOperations
			retirer
		}{others[i].machine, others[i].Retirement}, nil
	}
	return n
}

func (n *retiring) note(step string) error {
	*n.steps = append(*n.steps, step+" "+n.name)
	return nil
}

func (n *retiring) NextKey() (string, error) { return "key of " + n.name, nil }

func (*retiring) Forecast(context.Context, string, string) (token, officeKey string, _ error) {
	return "", "", nil
}

func (*retiring) CheckTakesToken(context.Context) error { return nil }

func (n *retiring) Condemn(_ context.Context, _, given string) error {
	n.token = given
	return errors.Join(n.note("condemn"), n.diskFailure)
}

func (n *retiring) TakeUpdateLocks(time.Duration) []string {
	n.isLocked, n.isWatched = len(n.holders) == 0, true
	return n.holders
}

func (n *retiring) ReleaseUpdateLocks() { n.isLocked, n.isWatched = false, false }

// take takes a step as an admin, and returns the refusals.
func (n *retiring) take(t *testing.T, step rpc.RetireStep, nodes ...string) (refusals []string) {
	t.Helper()
	r := &rpc.RetireRequest{Step: step, EnrollmentToken: "new"}
	for _, node := range nodes {
		r.Boxes = append(r.Boxes, &rpc.RetiringBox{Node: node, Key: "key of " + node})
	}
	answer, err := n.Retire(access.Caller{Name: "anna", Role: v1.RoleAdmin, User: true}.Context(t.Context()), r)
	if err != nil {
		t.Fatal(err)
	}
	for _, box := range answer.GetBoxes() {
		if box.GetRefusal() != "" {
			refusals = append(refusals, box.GetRefusal())
		}
	}
	return refusals
}

const (
	lockStep = rpc.RetireStep_RETIRE_STEP_LOCK
	stopStep = rpc.RetireStep_RETIRE_STEP_STOP
	wipeStep = rpc.RetireStep_RETIRE_STEP_WIPE
)

func TestWipeNeedsStoppedTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps []string
		w := newRetiring("w", &steps)
		m := newRetiring("m", &steps, w)
		w.obstacles = []string{"a migration runs"}
		mentions(t, "obstacle", m.take(t, stopStep, "w"), "a migration runs")
		w.obstacles, w.holders = nil, []string{"till"}
		m.take(t, stopStep, "m", "w")
		time.Sleep(time.Minute)
		mentions(t, "held lock", m.take(t, wipeStep, "m", "w"), "not asked, since another node has refused has not stopped")
		w.holders = nil
		m.take(t, stopStep, "m", "w")
		mentions(t, "stopping", m.take(t, wipeStep, "m", "w"), "has not stopped")
		time.Sleep(time.Minute)

		manager := access.Caller{Name: "m2", Role: v1.RoleManager}.Context(t.Context())
		answer, _ := m.Retire(manager, &rpc.RetireRequest{Step: wipeStep, Boxes: []*rpc.RetiringBox{{Node: "w", Key: "key of w"}}})
		mentions(t, "for a node", answer, "may not ask")
		answer, _ = m.Retire(t.Context(), &rpc.RetireRequest{Step: wipeStep, Boxes: []*rpc.RetiringBox{{Key: "an earlier key"}}})
		mentions(t, "another process", answer, "has restarted")
		mentions(t, "steps", steps, "")

		mentions(t, "wipe", m.take(t, wipeStep, "m", "w"), "")
		mentions(t, "repeated", m.take(t, wipeStep, "m", "w"), "")
		time.Sleep(2 * holdTimeout)
		if want := []string{"condemn w", "restart w", "condemn m", "restart m"}; !slices.Equal(steps, want) {
			t.Errorf("steps = %q, want %q", steps, want)
		}
		mentions(t, "the worker's token", w.token, "new")
	})
}

func TestRetirementEndsWithoutItsCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps []string
		m := newRetiring("m", &steps)
		m.take(t, lockStep, "m")
		time.Sleep(2 * holdTimeout)
		if m.take(t, rpc.RetireStep_RETIRE_STEP_PLAN, "m"); m.isLocked {
			t.Error("the update locks are still taken")
		}
		for range 3 {
			mentions(t, "renewed", steps, "")
			m.take(t, stopStep, "m")
			time.Sleep(holdTimeout - time.Second)
		}
		time.Sleep(2 * time.Second)
		mentions(t, "late wipe", m.take(t, wipeStep, "m"), "starting its tasks again")
		mentions(t, "expired", steps, "restart m")
	})
}

func TestOrderThatMayBeOnDiskEndsTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var steps []string
		m := newRetiring("m", &steps)
		m.diskFailure = errors.New("the disk is full")
		m.take(t, stopStep, "m")
		time.Sleep(time.Minute)
		mentions(t, "wipe", m.take(t, wipeStep, "m"), "the disk is full")
		mentions(t, "steps", steps, "condemn m restart m")
	})
}

func TestWaitForALockEndsWithoutItsCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRetiring("m", new([]string))
		m.holders = []string{"till"}
		for range 3 {
			m.take(t, lockStep, "m")
			time.Sleep(lockWaitTimeout - time.Second)
		}
		m.Retirement.mu.Lock() // as the timer that ends the wait does
		if len(m.events) != 1 || !m.isWatched {
			t.Errorf("during the wait: watched = %v, events = %v", m.isWatched, m.events)
		}
		mentions(t, "events", m.events, "wants to retire this node, which waits for the update lock of till")
		m.Retirement.mu.Unlock()
		time.Sleep(2 * time.Second)
		if m.take(t, rpc.RetireStep_RETIRE_STEP_PLAN, "m"); m.isWatched {
			t.Error("the lock is still reported as one that something waits for")
		}
	})
}

func TestRetirementAfterARebootWithoutEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRetiring("m", new([]string))
		_, err := m.Reboot(t.Context(), &rpc.NodeRestartRequest{Id: "boot", Author: "ann", IgnoreLocks: true})
		mentions(t, "reboot", err, "")
		mentions(t, "at once", m.take(t, lockStep, "m"), "a reboot is under way")
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		mentions(t, "stalled", m.take(t, lockStep, "m"), "may still do so; repeat this after warrenctl node reboot m has worked, or in 10m0s")
		time.Sleep(10 * time.Minute)
		mentions(t, "given up", m.take(t, lockStep, "m"), "")
	})
}
