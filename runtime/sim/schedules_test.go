package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// scheduledSite is a cluster whose volume db has snapshots and backups to files, each every 20 minutes.
type scheduledSite struct {
	*Cluster
	t                  *testing.T
	db                 *keeping
	snapshots, backups int // attempts since the last call of attempts
	lastSnapshot       time.Time
	problem            string
}

func newScheduledSite(t *testing.T) *scheduledSite {
	w := New(Config{Seed: 1, Nodes: 2, Lag: 100 * time.Millisecond, StepTime: time.Second, Managers: 1})
	s := &scheduledSite{Cluster: w, t: t, db: watchKept(w)}
	for _, n := range w.nodes {
		n.equip = func(a *equipment) { a.Snapshots, a.Backups = scheduledHost{s, n}, scheduledHost{s, n} }
		n.boot()
	}
	scenario{w}.keepSecret("passphrase")
	mustAll(t, s.Run(10*time.Second))
	s.setNodeSpec(0, v1.NodeSpec{Unschedulable: true})
	s.db.apply()
	mustAll(t, s.Run(2*time.Minute))
	s.setDirectory("/a")
	s.attempts("at first", time.Minute, 1, 1)
	return s
}

func (s *scheduledSite) setDirectory(dir string) {
	v, every := meta.CloneOf(s.db.volume()), meta.Duration(20*time.Minute)
	v.Spec.Snapshots = v1.VolumeSnapshots{Every: every, Keep: 2}
	v.Spec.Backup = v1.VolumeBackup{Every: every, Keep: 2, Directory: dir, Passphrase: v1.BackupPassphrase{Secret: "db", Key: "password"}}
	s.mustCommit(store.Op{Verb: store.Put, Key: v.Key(), Object: v, Guard: store.Any})
}

func (s *scheduledSite) attempts(when string, within time.Duration, snapshots, backups int) {
	s.t.Helper()
	mustAll(s.t, s.Run(within))
	if s.snapshots != snapshots || s.backups != backups {
		s.t.Errorf("%s: %d snapshots and %d backups, want %d and %d", when, s.snapshots, s.backups, snapshots, backups)
	}
	s.snapshots, s.backups = 0, 0
}

type scheduledHost struct {
	*scheduledSite
	node *node
}

func (h scheduledHost) clock() time.Time {
	if h.db.volume().Status.Node != h.node.name {
		h.fail("node %s is asked for a volume that it does not have", h.node.name)
	}
	return h.now.Add(h.node.skew).Truncate(time.Second)
}

func (h scheduledHost) ReconcileSnapshots(_ context.Context, jobs []host.SnapshotJob) []host.SnapshotJobState {
	var state host.SnapshotJobState
	if now := h.clock(); jobs[0].Due {
		h.snapshots++
		if state.Made, state.Problem = h.problem == "", h.problem; state.Made {
			h.lastSnapshot = now
		}
	}
	state.Last = h.lastSnapshot
	return []host.SnapshotJobState{state}
}

func (h scheduledHost) ReconcileBackups(_ context.Context, jobs []host.BackupJob) []host.BackupState {
	if h.backups++; h.problem != "" {
		return []host.BackupState{{Problem: h.problem}}
	}
	return []host.BackupState{{Time: h.clock(), File: fmt.Sprint(jobs[0].Directory, "/", h.clock().Unix())}}
}

func TestSchedulesGoOn(t *testing.T) {
	s := newScheduledSite(t)
	mustAll(t, s.writesNothing(5*time.Minute))
	for range 3 {
		s.RestartAgent(1, time.Second)
		s.attempts("after a restart", time.Minute, 0, 0)
	}
	s.Cut(1, time.Hour)
	s.attempts("while cut off", 40*time.Minute, 2, 2)
	s.RestartAgent(1, time.Second)
	s.attempts("after a restart while cut off", 25*time.Minute, 1, 1)
	s.setDirectory("/b")
	s.attempts("with another directory", time.Minute, 0, 1)

	s.nodes[1].skew -= 24 * time.Hour
	s.RestartAgent(1, time.Second)
	s.attempts("with a clock that was set back", 10*time.Minute, 1, 1)
}

func TestSchedulesBackOff(t *testing.T) {
	s := newScheduledSite(t)
	s.problem = "the disk is full"
	s.attempts("on a full disk", time.Hour, 11, 11) // after 20 minutes, and then after 2s, 4s, ... 17m
	all, _, err := s.store.List(t.Context())
	mustAll(t, err)
	warnings := map[string]int{}
	for _, o := range all {
		if e, ok := o.(*v1.Event); ok {
			warnings[e.Spec.Reason] += max(1, int(e.Status.Count))
		}
	}
	if warnings["SnapshotFailed"] != 1 || warnings["BackupFailed"] != 1 {
		t.Errorf("events = %v, want one for each kind of failure", warnings)
	}
	s.problem = ""
	s.attempts("with room again", 20*time.Minute, 1, 1)
	if c := s.db.volume().Status.Backup.Conditions.Find(v1.ConditionBackedUp); c.Status != meta.True {
		t.Errorf("condition = %+v, want True", c)
	}
}
