package sim

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/fence"
)

var fenceFeatures = []string{"internal", "egress", "egress on report", "internal cron job"}

// changeFence adds a fence to the manifest of an application or takes one away, at times in the middle of an update.
func (s *story) changeFence(a *application) {
	s.maybeUpdate(a)
	s.maybeBreakFences(a)
	name, fs := fenceFeatures[s.rng.IntN(len(fenceFeatures))], a.wanted.features
	if fs.has(name) {
		fs = fs.without(name)
	} else if other, ok := fs.without("internal").without("egress").without("egress on report").with(name); ok {
		fs = other
	}
	a.wanted.features = fs
	s.tell("%s has: %s", a.wanted.image(), fs)
	s.release()
}

// closeRange has the admin close a range for a time, and later except the owner of an application's network.
func (s *story) closeRange(a *application) {
	closed := fmt.Sprintf("198.51.100.%d", s.played)
	edit := func(change func(c []v1.ClosedRange, i int) []v1.ClosedRange) {
		editObject(s, v1.ClusterName, func(c *v1.Cluster) {
			i := slices.IndexFunc(c.Spec.ClosedRanges, func(c v1.ClosedRange) bool { return c.Range == closed })
			c.Spec.ClosedRanges = change(c.Spec.ClosedRanges, i)
		})
	}
	s.maybeBreakFences(a)
	edit(func(all []v1.ClosedRange, _ int) []v1.ClosedRange { return append(all, v1.ClosedRange{Range: closed}) })
	d := s.lasts(closed+" is closed", time.Minute+s.upTo(2*time.Minute), func() {
		edit(func(all []v1.ClosedRange, i int) []v1.ClosedRange { return slices.Delete(all, max(i, 0), i+1) })
	})
	s.after(d/2, func() {
		edit(func(all []v1.ClosedRange, i int) []v1.ClosedRange {
			if i >= 0 {
				all[i].Except = []string{"service/" + a.name + "-vpn", "cronjob/" + a.name + "-cron"}
			}
			return all
		})
	})
}

// maybeBreakFences at times keeps the node of an application from changing its fences for a moment.
func (s *story) maybeBreakFences(a *application) {
	if n := s.nodes[s.nodeOf(a)]; s.chance(300) {
		n.machine.FenceError = errors.New("the kernel refuses")
		s.lasts(n.name+" cannot set fences", s.upTo(10*time.Second), func() { n.machine.FenceError = nil })
	}
}

// fenceWatch checks that no process can reach more than the status of its task says.
type fenceWatch struct {
	w      *Cluster
	report func(violation string)
	// lagging has the tasks whose fence has differed from status.fence, with that status. If the change is taken back,
	// the status seems right again although the node may have carried the change out.
	lagging map[int64]string
}

func newFenceWatch(w *Cluster, report func(string)) *fenceWatch {
	return &fenceWatch{w, report, map[int64]string{}}
}

func (f *fenceWatch) look() {
	for _, n := range f.w.nodes {
		for _, name := range n.machine.Names() {
			t := f.w.check.tasks[v1.TaskOf(name)]
			state, _ := n.machine.Container(name)
			if t == nil || state.UID != v1.ContainerUID(t) {
				continue
			}
			said, has := f.claim(t), n.machine.Fence(name)
			if to := f.beyond(said, has); to != "" && state.PID != 0 {
				f.report(fmt.Sprintf("%s on %s reaches %s, and its status says that it has the fence %+v", name, n.name, to, said))
			}
		}
	}
}

// claim returns the fence that the cluster says is in force for a task.
func (f *fenceWatch) claim(t *v1.Task) fence.Fence {
	c := f.w.check
	said := fence.Of(&c.times, t)
	was, hasLagged := f.lagging[t.Metadata.UID]
	if said.IsZero() && t.Status.Fence == "" {
		return said
	}
	switch gap := fence.GapOf(&c.times, t, c.nodes[t.Spec.Node]); {
	case gap.Kind == fence.Pending:
		f.lagging[t.Metadata.UID] = t.Status.Fence
		return fence.Fence{}
	case hasLagged && was == t.Status.Fence, t.Spec.HostNetwork:
		return fence.Fence{}
	case t.Status.Fence == "": // its node has not reported it yet
		return fence.Fence{}
	}
	delete(f.lagging, t.Metadata.UID)
	return said
}

// beyond returns a destination that the second fence allows and the first does not, or "".
func (f *fenceWatch) beyond(said, has fence.Fence) string {
	if said.IsZero() || said.Equal(has) {
		return ""
	}
	addresses := []netip.Addr{netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("192.0.2.8"), netip.MustParseAddr("203.0.113.1")}
	for _, closed := range said.Closed {
		addresses = append(addresses, closed.Addr())
	}
	for _, a := range addresses {
		for _, port := range []uint16{443, 502} {
			to, cluster := fence.Target{Address: a, Protocol: v1.TCP, Port: port}, &f.w.check.times
			if has.Check(cluster, to).Allowed() && !said.Check(cluster, to).Allowed() {
				return netip.AddrPortFrom(a, port).String()
			}
		}
	}
	return ""
}

// TestFenceCrossings has crossings that every run of the tests should see, whatever the seeds of TestPromises draw.
func TestFenceCrossings(t *testing.T) {
	for _, c := range []struct{ features, causes string }{
		{"internal, by apply", "fence changed, bad update, fence changed, reboot, fence changed"},
		{"egress, by git", "fence changed, bad update, range closed, cut"},
		{"namespaces of another service, by apply", "range closed, update"},
		{"cron job on a node, internal cron job, by kiosk", "fence changed, range closed, cut"},
	} {
		t.Run(c.features, func(t *testing.T) {
			for seed := range uint64(3) {
				fs, _ := features(nil).with(strings.Split(c.features, ", ")...)
				p := plot{seed: seed, way: fs.ways()[0], applications: []features{fs, nil, nil}}
				for name := range strings.SplitSeq(c.causes, ", ") {
					p.scenes = append(p.scenes, scene{causeNamed(name), 0})
				}
				s := newStory(p)
				s.live()
				must(t, s.verdict())
			}
		})
	}
}
