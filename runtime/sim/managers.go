package sim

import (
	"slices"
	"time"
)

// managers store the state.
type managers struct {
	w        *Cluster
	all      []*member
	leader   *leader // elected last, dead or alive
	electing bool
}

// member is a manager. Cluster.store is what a majority has agreed on; each manager learns of it with a delay. The leader runs the
// controllers.
type member struct {
	w    *Cluster
	skew time.Duration // of its clock
	lag  time.Duration // additional delay of commits for watchers at this manager
	// off is a crashed manager, paused one stopped by SIGSTOP. partitioned counts the faults that cut it off from other managers.
	off, paused bool
	partitioned int
	leading     *leader // its controllers, if it is the leader or thinks so
	follows     *leader // the leader as it knows, which gets the heartbeats that arrive here
	down        int     // number of faults that keep it off
	booted      bool    // it has known no leader since its machine was off
}

// electionTime is the maximum time to notice the loss of a leader and elect another one.
const electionTime = 1500 * time.Millisecond

// failoverTime is the maximum time in which a node notices that its manager does not answer, or has no quorum.
const failoverTime = 2 * time.Second

func (ms *managers) start() {
	for i := range max(ms.w.Managers, 1) {
		m := &member{w: ms.w, skew: ms.w.someSkew(ms.w.ManagerSkew)}
		if i > 0 {
			m.lag = ms.w.upTo(ms.w.FollowerLag)
		}
		ms.all = append(ms.all, m)
	}
	ms.newLeader(ms.all[0])
}

// running reports whether a manager answers.
func (m *member) running() bool { return !m.off && !m.paused }

// hasQuorum reports whether the manager belongs to a connected majority.
func (m *member) hasQuorum() bool { return m.running() && m.partitioned == 0 && m.w.managers.quorate() }

func (ms *managers) quorate() bool { return 2*len(ms.connected()) > len(ms.all) }

func (ms *managers) connected() []*member {
	return slices.DeleteFunc(slices.Clone(ms.all), func(m *member) bool { return !m.running() || m.partitioned > 0 })
}

// changed updates the connections of nodes and managers, and elects a leader if necessary.
func (ms *managers) changed() {
	for _, m := range ms.all {
		if m.leading != nil {
			m.leading.relink()
		}
		if m.hasQuorum() && m.follows != ms.leader {
			ms.learn(m)
		}
	}
	for _, n := range ms.w.nodes {
		n.relink()
	}
	if !ms.electing && ms.quorate() && !ms.leader.canLead() {
		ms.electing = true
		ms.w.timers.set(ms.w.now.Add(electionTime/2+ms.w.upTo(electionTime/2)), ms.elect)
	}
}

// canLead reports whether the leader can commit.
func (l *leader) canLead() bool { return !l.gone && l.manager.hasQuorum() }

// elect elects a leader from the connected majority, if there is none.
func (ms *managers) elect() {
	ms.electing = false
	if able := ms.connected(); ms.quorate() && !ms.leader.canLead() {
		ms.newLeader(able[ms.w.rng.IntN(len(able))])
		ms.changed()
	}
}

// learn tells a manager who leads.
func (ms *managers) learn(m *member) {
	ms.w.timers.set(ms.w.now.Add(ms.w.upTo(ms.w.Lag)), func() {
		if m.hasQuorum() {
			m.follows, m.booted = ms.leader, m.booted && !ms.leader.canLead()
		}
	})
}

// forward passes a heartbeat on to the leader that this manager knows.
func (m *member) forward(node string, applied int64) {
	to := m.follows
	if to == nil || !m.running() {
		return
	}
	m.w.timers.set(m.w.now.Add(m.w.upTo(m.w.Lag)), func() {
		if to.manager == m || m.hasQuorum() && to.manager.hasQuorum() {
			to.heartbeat(node, applied)
		}
	})
}

// Pause stops a manager for a time, like SIGSTOP.
func (ms *managers) Pause(i int, d time.Duration) {
	m := ms.all[i]
	if !m.running() {
		return
	}
	m.paused = true
	if ms.leader.manager == m {
		ms.leader.slept = ms.w.now
	}
	ms.changed()
	ms.w.timers.set(ms.w.now.Add(d), func() {
		m.paused = false
		if l := m.leading; l != nil {
			l.wake()
		}
		ms.changed()
	})
}

// Kill kills a manager and restarts it after a time.
func (ms *managers) Kill(i int, d time.Duration) {
	m := ms.all[i]
	m.down++
	if m.off = true; m.leading != nil {
		m.leading.remove()
		m.leading = nil
	}
	m.follows = nil
	ms.changed()
	ms.w.timers.set(ms.w.now.Add(d), func() {
		if m.down--; m.down > 0 {
			return
		}
		m.off = false
		ms.changed()
	})
}

// Split cuts a manager off from the others for a time. Nodes still reach it.
func (ms *managers) Split(i int, d time.Duration) {
	m := ms.all[i]
	m.partitioned++
	ms.changed()
	ms.w.timers.set(ms.w.now.Add(d), func() { m.partitioned--; ms.changed() })
}

// leaderIndex returns the index of the leading manager.
func (ms *managers) leaderIndex() int { return slices.Index(ms.all, ms.leader.manager) }

// KillAll kills all managers at once. They restart one after the other.
func (ms *managers) KillAll(d time.Duration) {
	for i := range ms.all {
		ms.Kill(i, d+ms.w.upTo(5*time.Second))
	}
}

// Reboot turns the machine of a manager off for a time.
func (ms *managers) Reboot(i int, d time.Duration) {
	ms.Kill(i, d)
	ms.all[i].booted = true
}

// ReplaceLeader elects another leader although the old one is healthy. The old one only notices when it tries to commit.
func (ms *managers) ReplaceLeader() {
	if able := ms.connected(); ms.quorate() {
		ms.newLeader(able[ms.w.rng.IntN(len(able))])
		ms.changed()
	}
}
