// Package sim simulates a whole cluster in a single goroutine from a seed: the real controllers and engines of a leader and any number
// of nodes, with a store and hosts in memory, and a simulated clock. It injects faults and checks invariants after every commit. The
// same seed results in the same history.
package sim

import (
	"cmp"
	"container/heap"
	"context"
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/boundary"
	"warren.io/warren/runtime/manifest/customkinds"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// Config describes a cluster and its faults. Probabilities are in thousandths.
type Config struct {
	Seed  uint64
	Nodes int
	// Lag is the maximum time for a commit to reach a watcher, StepTime that for a step of a host.
	Lag, StepTime time.Duration
	// LostAnswers is the probability that a commit succeeds but its answer is lost, and also that the request is lost.
	LostAnswers int
	// StartFails is the probability that a process fails to start, during Chaos.
	StartFails int
	// VolumePowerCuts is the probability that a power cut follows an action on the data of a volume, during Chaos.
	VolumePowerCuts int
	// Skew is the maximum clock skew of nodes, ManagerSkew that of managers.
	Skew, ManagerSkew time.Duration
	// Managers is the number of managers, at least 1. FollowerLag is the maximum additional lag of all but the first.
	Managers    int
	FollowerLag time.Duration
	// Capacity of each node. The zero value is more than any test needs.
	Capacity v1.ResourceList
	// RebalanceAfter turns rebalancing on, unless it is 0.
	RebalanceAfter time.Duration
	// SkipChecks disables expensive checks, for large clusters.
	SkipChecks bool
}

// Cluster is a simulated cluster.
type Cluster struct {
	Config
	// Head is what the git server has, or nil if it cannot be reached.
	Head *Commit
	// Webhook gets the messages of Notifications.
	Webhook Webhook
	// ACME issues the certificates of Ingresses.
	ACME ACME

	now time.Time
	random
	store     *memstore.Store
	sent      store.Revision // the last delivered commit
	timers    timers
	actors    []*process
	active    []*process // processes that may have something to do
	nodes     []*node
	byName    map[string]*node
	pushes    images
	chaos     bool // random faults are enabled
	unplugged int  // number of faults that unplug the managers
	managers  managers
	check     *checker
	hash      hash.Hash64
	err       error
	// afterEvent is called after each timer, and each step of a process. It may be nil.
	afterEvent func()
}

// start is the time at which every simulation begins.
var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// clusterID is the ID of the simulated cluster.
const clusterID = "sim"

// New returns a cluster with a leader and nodes, but without services.
func New(c Config) *Cluster {
	w := &Cluster{Config: c, now: start, random: random{rand.New(rand.NewPCG(c.Seed, 1))}, hash: fnv.New64a(),
		byName: map[string]*node{}, pushes: images{}}
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.ID = clusterID
	if c.RebalanceAfter > 0 {
		cluster.Spec.DefaultNew()
		cluster.Spec.RebalanceAfter = meta.Duration(c.RebalanceAfter)
	}
	cluster.SetDefaults()
	w.store, w.sent = memstore.New(cluster), 1
	w.check = newChecker(w)
	w.check.times = cluster.Spec
	w.managers.w = w
	w.managers.start()
	for i := range c.Nodes {
		w.newNode(fmt.Sprintf("n%03d", i+1))
	}
	if !c.SkipChecks {
		w.timers.set(w.now.Add(auditEvery), w.check.audit)
	}
	return w
}

// Now returns the simulated time.
func (w *Cluster) Now() time.Time { return w.now }

// History returns a digest of all commits so far.
func (w *Cluster) History() uint64 { return w.hash.Sum64() }

// Revision returns the revision of the last commit.
func (w *Cluster) Revision() store.Revision { return w.sent }

// Err returns the first broken invariant.
func (w *Cluster) Err() error { return w.err }

func (w *Cluster) fail(format string, args ...any) {
	if w.err == nil {
		w.err = fmt.Errorf("seed %d, at %s: %s", w.Seed, w.now.Sub(start), fmt.Sprintf(format, args...))
	}
}

// admit returns a store as people write it.
func (w *Cluster) admit(s store.Store) store.Store {
	return boundary.Confiner{Store: store.Admit(customkinds.Guard(boundary.Recorder{Store: boundary.Bounds{Store: s}}), v1.Kinds, w.Now)}
}

// User commits like a user, through admission.
func (w *Cluster) User(ops ...store.Op) error {
	w.check.writer = nil
	if w.chaos {
		scenario{w}.useSecrets(ops)
	}
	_, err := w.admit(w.store).Commit(context.Background(), ops...)
	for _, op := range ops {
		delete(w.check.authors, op.Key)
	}
	w.publish()
	return err
}

// Configure changes the settings of the cluster like a user.
func (w *Cluster) Configure(change func(*v1.ClusterSpec)) {
	o, err := w.store.Get(context.Background(), meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName})
	if err != nil {
		w.fail("user: %v", err)
		return
	}
	c := o.Clone().(*v1.Cluster)
	change(&c.Spec)
	w.mustCommit(store.UpdateOp(c))
}

// Run advances the time.
func (w *Cluster) Run(d time.Duration) error {
	end := w.now.Add(d)
	for w.err == nil {
		w.settle()
		t, ok := w.timers.pop(end)
		if !ok {
			break
		}
		if t.at.After(w.now) {
			w.now = t.at
		}
		t.do()
		w.noteEvent()
	}
	w.now = end
	return w.err
}

// settle runs all processes until they have nothing left to do now, in random order.
func (w *Cluster) settle() {
	for w.err == nil && len(w.active) > 0 {
		i := w.rng.IntN(len(w.active))
		a := w.active[i]
		if !a.gone && a.dueAt(w.now) {
			a.step()
			w.publish()
			w.noteEvent()
			continue
		}
		w.active[i] = w.active[len(w.active)-1]
		w.active = w.active[:len(w.active)-1]
		a.active = false
		if !a.gone {
			a.setTimer()
		}
	}
}

func (w *Cluster) noteEvent() {
	if w.afterEvent != nil {
		w.afterEvent()
	}
}

// publish checks new commits and delivers them to all watchers.
func (w *Cluster) publish() {
	batches, err := w.store.Since(w.sent)
	if err != nil {
		w.fail("simulated store: %v", err)
		return
	}
	for _, b := range batches {
		w.record(b)
		w.check.commit(b)
		for _, a := range w.actors {
			a.deliver(b)
		}
		w.sent = b.Revision
	}
}

func (w *Cluster) record(b store.Batch) {
	fmt.Fprintf(w.hash, "%d@%d", b.Revision, w.now.UnixNano())
	for _, c := range b.Changes {
		fmt.Fprintf(w.hash, " %s", c.Key)
		if c.Object != nil && !w.SkipChecks {
			data, err := meta.Encode(c.Object)
			if err != nil {
				w.fail("encode: %v", err)
			}
			w.hash.Write(data)
		}
	}
}

// random is the only source of chance.
type random struct{ rng *rand.Rand }

// chance returns true with a probability of n in a thousand.
func (r random) chance(n int) bool { return r.rng.IntN(1000) < n }

// upTo returns a random time in steps of 10 ms, so that events coincide.
func (r random) upTo(d time.Duration) time.Duration {
	const grain = 10 * time.Millisecond
	if d < grain {
		return d
	}
	return time.Duration(r.rng.Int64N(int64(d/grain))+1) * grain
}

func (r random) someSkew(most time.Duration) time.Duration {
	if most == 0 {
		return 0
	}
	return r.upTo(2*most) - most
}

// timer calls a function at a time. Timers of the same time run in the order in which they were set.
type timer struct {
	at  time.Time
	seq int
	do  func()
}

type timers struct {
	list timerHeap
	seq  int
}

func (t *timers) set(at time.Time, do func()) {
	t.seq++
	heap.Push(&t.list, timer{at, t.seq, do})
}

// pop removes and returns the next timer up to a time.
func (t *timers) pop(end time.Time) (timer, bool) {
	if len(t.list) == 0 || t.list[0].at.After(end) {
		return timer{}, false
	}
	return heap.Pop(&t.list).(timer), true
}

type timerHeap []timer

func (h timerHeap) Len() int { return len(h) }
func (h timerHeap) Less(i, j int) bool {
	return cmp.Or(h[i].at.Compare(h[j].at), h[i].seq-h[j].seq) < 0
}
func (h timerHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *timerHeap) Push(x any)   { *h = append(*h, x.(timer)) }
func (h *timerHeap) Pop() any {
	old := *h
	t := old[len(old)-1]
	old[len(old)-1] = timer{}
	*h = old[:len(old)-1]
	return t
}
