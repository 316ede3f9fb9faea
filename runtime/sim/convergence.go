package sim

import (
	"fmt"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/policy"
)

// Settle advances the time until the cluster has reached its desired state, at most by d. It returns what is still wrong.
func (w *Cluster) Settle(d time.Duration) error {
	for end := w.now.Add(d); ; {
		if err := w.Run(time.Second); err != nil {
			return err
		}
		err := (&convergence{w.check}).converged()
		if err == nil || w.now.After(end) {
			return err
		}
	}
}

// convergence checks the state after all faults, and the checker each commit before.
type convergence struct{ *checker }

// converged returns what is wrong after all faults: the store, the machines and the tasks have to agree.
func (c *convergence) converged() error {
	counts := map[string]*census{}
	for name := range c.services {
		counts[name] = &census{readySlots: map[string]bool{}}
	}
	for _, name := range meta.SortedKeys(c.tasks) {
		t := c.tasks[name]
		if s := c.services[t.Spec.Service]; s == nil || s.Metadata.UID != t.Metadata.Owner.UID {
			return fmt.Errorf("%s: its service is gone and it is still there", t.Key())
		}
		if !live(t) {
			return fmt.Errorf("%s: is still being deleted", t.Key())
		}
		counts[t.Spec.Service].add(c, t)
	}
	for _, name := range meta.SortedKeys(c.services) {
		if err := c.checkService(c.services[name], counts[name]); err != nil {
			return err
		}
	}
	if err := c.checkVIPs(); err != nil {
		return err
	}
	return c.checkMachines()
}

// census counts the tasks of a service.
type census struct {
	all, ready, ended, stuck int
	stopped                  int // on request, and with the template that the service used last
	fresh                    int // with the template that users want
	kept                     int // with the template that the service used last
	givenUp                  int // with another template than that, so that only an update replaces them
	readySlots               map[string]bool
	digest                   string
	split                    bool
	holdsUpdate              bool // a task with the template that the service used last has failed for good
	astray                   bool // a task should have left its node
}

func (n *census) add(c *convergence, t *v1.Task) {
	n.all++
	staysFailed := t.Status.Phase == v1.TaskFailed && (t.Spec.Restart.Policy == v1.RestartNever || v1.StaysEnded(t))
	switch {
	case t.Status.Ready:
		n.ready++
		n.readySlots[slotKey(t)] = true
	case t.Status.Phase == v1.TaskComplete, staysFailed, t.Status.Phase.Terminal() && policy.StopOf(t) != "":
		n.ended++
	case c.awaitsPausedUpdate(t):
		n.ended++
	case t.Status.Phase == v1.TaskFailed && t.Spec.TemplateHash != c.services[t.Spec.Service].Status.Image.Template:
		n.givenUp++
	case c.stuck(t):
		n.stuck++
	}
	s := c.services[t.Spec.Service]
	if on := c.nodes[t.Spec.Node]; on != nil && !t.Status.Phase.Terminal() {
		n.astray = n.astray || !c.fits(s, t, on)
	}
	if t.Spec.Image == s.Spec.Image && t.Spec.TemplateHash == c.hash(s) { // also after a requested restart
		n.fresh++
	}
	if t.Spec.TemplateHash == s.Status.Image.Template {
		n.kept++
		n.holdsUpdate = n.holdsUpdate || staysFailed
		if policy.StopOf(t) != "" && t.Status.ImageDigest == s.Status.Image.Digest {
			n.stopped++
		}
		n.split = n.split || n.digest != "" && t.Status.ImageDigest != "" && n.digest != t.Status.ImageDigest
		n.digest = max(n.digest, t.Status.ImageDigest)
	}
}

// awaitsPausedUpdate reports whether a task has used up its attempts, and could only be replaced by one of an update
// that has been stopped.
func (c *convergence) awaitsPausedUpdate(t *v1.Task) bool {
	r := c.services[t.Spec.Service].Status.Rollout
	isPaused := r != nil && r.Phase == v1.RolloutPaused
	return isPaused && t.Status.Phase == v1.TaskFailed && t.Spec.TemplateHash != r.Template
}

// stuck reports whether a task is pending, says so, and really fits on no node, not even in place of lower priorities.
func (c *convergence) stuck(t *v1.Task) bool {
	if t.Spec.Node != "" || len(t.Status.Pending) == 0 {
		return false
	}
	r := t.Spec.Resources.Reservations
	for _, n := range c.nodes {
		mayRunThere := c.fits(c.services[t.Spec.Service], t, n) && (t.Spec.OnlyNode == "" || t.Spec.OnlyNode == n.Metadata.Name)
		if mayRunThere && !exceeds(c.claimed(n.Metadata.Name, t).Plus(r), n.Status.Capacity, r) {
			return false
		}
	}
	return true
}

// checkService compares a service with its desired state. Updates wait while a task is stuck or has ended for good, and so do new
// tasks whose image was not resolved yet. A task with the old template may run beside one that is stuck.
func (c *convergence) checkService(s *v1.Service, n *census) error {
	if err := checkRequest(s, n); err != nil || v1.IsStopped(s) {
		return err
	}
	want := 0
	if s.Spec.Mode == v1.Replicated {
		want = *s.Spec.Replicas
	} else {
		for _, n := range c.nodes {
			if s.Spec.Placement.ParseConstraints().FirstUnmet(n) == "" {
				want++
			}
		}
	}
	held := n.stuck+n.ended > 0
	if r := s.Status.Rollout; n.holdsUpdate && r != nil && r.Phase != v1.RolloutComplete {
		n.ended += n.givenUp
	}
	st := s.Status
	if r := st.Rollout; r != nil && r.Phase == v1.RolledBack { // it runs an earlier revision, and says so
		if st.Updated != 0 || n.fresh != 0 && !held {
			return fmt.Errorf("%s: was taken back and has %d tasks with the new template, and says %d", s.Key(), n.fresh, st.Updated)
		}
		n.fresh, st.Updated = n.kept, n.kept
	}
	good := n.ready+n.ended+n.stuck == n.all && (n.all == want || held && n.all <= want+1) && (n.fresh == want || held) &&
		st.Ready == len(n.readySlots) && st.Tasks == n.all && (st.Updated == n.fresh || held) && st.ObservedGeneration == s.Metadata.Generation
	if !good {
		return fmt.Errorf("%s: wants %d tasks, has %+v; its status says %d tasks, %d ready, %d updated, generation %d of %d",
			s.Key(), want, *n, st.Tasks, st.Ready, st.Updated, st.ObservedGeneration, s.Metadata.Generation)
	}
	if task, _ := v1.MovingTask(s); task != "" {
		return fmt.Errorf("%s: %s is still moving", s.Key(), task)
	}
	if c.updating(s) && !held {
		return fmt.Errorf("%s: its update is not over", s.Key())
	}
	if n.astray && !held {
		return fmt.Errorf("%s: it has a task on a node where it wants none", s.Key())
	}
	if n.split && !held { // the update replaces those with the other digest
		return fmt.Errorf("%s: its tasks run different images", s.Key())
	}
	return nil
}

func (c *checker) updating(s *v1.Service) bool {
	return s.Status.Rollout != nil && s.Status.Rollout.Phase == v1.RolloutProgressing
}

func (c *convergence) checkMachines() error {
	on := map[string][]*v1.Task{}
	for _, name := range meta.SortedKeys(c.tasks) {
		on[c.tasks[name].Spec.Node] = append(on[c.tasks[name].Spec.Node], c.tasks[name])
	}
	kept := c.keptImages()
	for _, n := range c.w.nodes {
		if err := c.checkMachine(n, on[n.name]); err != nil {
			return err
		}
		kept := kept
		if stored := c.nodes[n.name]; stored != nil && stored.Status.UpgradeOrder.Image != "" {
			kept = slices.Sorted(slices.Values(append(slices.Clone(kept), stored.Status.UpgradeOrder.Image)))
		}
		if !slices.Equal(n.machine.RetainedImages, kept) {
			return fmt.Errorf("%s keeps the images %q, want %q", n.name, n.machine.RetainedImages, kept)
		}
	}
	return c.w.err
}

// checkMachine compares the containers on a node with the store, and the number of starts with the number of faults.
func (c *convergence) checkMachine(n *node, tasks []*v1.Task) error {
	if err := n.machine.Audit(); err != nil {
		c.w.fail("on %s, %v", n.name, err)
	}
	for _, name := range n.machine.Names() {
		if t := c.tasks[name]; t == nil || t.Spec.Node != n.name {
			return fmt.Errorf("%s runs %s, which it should not", n.name, name)
		}
		who := n.machine.Incarnation(name)
		starts := n.machine.Starts[who]
		if starts > 1+n.excused[who] {
			c.w.fail("%s started %s %d times; faults account for %d restarts", n.name, who, starts, n.excused[who])
		}
		if before, over := c.ended[who]; over && starts > before {
			c.w.fail("%s started %s after it was given up", n.name, who)
		}
	}
	for _, t := range tasks {
		s, there := n.machine.Container(t.Metadata.Name)
		if err := agrees(t, s, there); err != nil {
			return fmt.Errorf("%s on %s: %w", t.Key(), n.name, err)
		}
	}
	return nil
}

// agrees compares the status of a task with its state on the machine.
func agrees(t *v1.Task, s host.State, there bool) error {
	st := t.Status
	switch over := st.Phase.Terminal(); {
	case !there && over:
		return nil
	case !there || s.UID != t.Metadata.UID:
		return fmt.Errorf("should be there and is not")
	case over && s.Phase == host.Running:
		return fmt.Errorf("is %s and runs", st.Phase)
	case st.Ready != (s.Phase == host.Running && s.Reason == "" && !over):
		return fmt.Errorf("says ready %t and is %s %s", st.Ready, s.Phase, s.Reason)
	case !over && (st.Restarts != max(s.Attempt-1, 0) || st.PID != s.PID || st.ImageDigest != s.ImageDigest || st.Address != s.Address.String()):
		return fmt.Errorf("status %+v is not what is there: %+v", st, s)
	}
	return nil
}

// keptImages returns the images of services and their earlier revisions, which no machine may remove.
func (c *convergence) keptImages() []string {
	images := map[string]bool{}
	for _, s := range c.services {
		images[s.Spec.Image], images[s.Status.Image.Digest] = true, true
		for _, d := range s.Status.PreviousImages {
			images[d] = true
		}
	}
	delete(images, "")
	return meta.SortedKeys(images)
}
