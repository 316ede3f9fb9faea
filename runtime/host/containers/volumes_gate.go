package containers

import (
	"context"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
)

// gateInterval is how soon a restore notices that a job has ended, or that a lock is free or has timed out.
const gateInterval = 200 * time.Millisecond

// volumeLocks are the locks with which the tasks of this node defer the restore of a snapshot.
type volumeLocks interface {
	// TakeLocksOf takes the locks of some tasks that still count after some time, or none and returns who holds them.
	TakeLocksOf(tasks []string, waited time.Duration) (holders []string)
	ReleaseLocksOf(tasks []string)
}

// AwaitIdle returns once the tasks that have a volume's directory mounted may be stopped. They begin no more work until
// release is called. A snapshot is restored without the leader, so the node has to be its gate.
func (m mountUsers) AwaitIdle(ctx context.Context, id, dir string) (release func(), err error) {
	var asked []string
	release = func() { m.Locks.ReleaseLocksOf(asked) }
	for began, isReported := time.Now(), false; ; isReported = true {
		users, err := m.tasksMounting(dir, false)
		if err != nil {
			release()
			return nil, err
		}
		concerned, jobs := m.concernedBy(users)
		asked = slices.Compact(slices.Sorted(slices.Values(append(asked, concerned...))))
		obstacle := ""
		if len(jobs) > 0 {
			obstacle = "until " + strings.Join(jobs, ", ") + " has ended"
			began = time.Now() // nobody has asked for the locks yet
		} else if holders := m.Locks.TakeLocksOf(concerned, time.Since(began)); len(holders) > 0 {
			obstacle = "for the update lock of " + strings.Join(holders, ", ")
		}
		if obstacle == "" {
			return release, nil
		}
		if !isReported {
			volume, _ := v1.ParseDataID(id)
			m.Emit(host.Event{Volume: volume, Reason: host.ReasonRestoreDeferred,
				Message: "the restore of a snapshot waits " + obstacle})
		}
		if !delay.Sleep(ctx, gateInterval) {
			release()
			return nil, ctx.Err()
		}
	}
}

// concernedBy returns the tasks of some containers with those that share their namespaces, and which containers of all
// these have to finish.
func (m mountUsers) concernedBy(containers []string) (concerned, jobs []string) {
	var stopped []string
	for _, name := range containers {
		stopped = append(stopped, v1.TaskOf(name))
	}
	for _, t := range m.Tasks().Tasks {
		if t.Want == nil {
			continue
		}
		isGuest := slices.Contains(stopped, t.Want.NetworkOf) || slices.Contains(stopped, t.Want.Namespaces.Owner)
		if !isGuest && !slices.Contains(stopped, v1.TaskOf(t.Name)) {
			continue
		}
		concerned = append(concerned, t.Name)
		if t.Want.MustFinish && t.State.Phase == host.Running {
			jobs = append(jobs, t.Name)
		}
	}
	slices.Sort(jobs)
	return concerned, jobs
}
