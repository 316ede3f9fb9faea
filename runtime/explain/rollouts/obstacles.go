package rollouts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/policy/health"
)

// reportTime is how long a node is given to report a port that it cannot open.
const reportTime = 2 * time.Second

// restartTime is how long a task may stay pending after its node was restarted to allow its host path.
const restartTime = 15 * time.Second

// publishesMore reports whether a change of a service opens a port on nodes. from may be nil.
func publishesMore(from, to meta.Object) bool {
	var had []v1.NodePort
	if svc, ok := from.(*v1.Service); ok {
		had = svc.Spec.Published()
	}
	svc, ok := to.(*v1.Service)
	return ok && slices.ContainsFunc(svc.Spec.Published(), func(p v1.NodePort) bool { return !slices.Contains(had, p) })
}

// lackingHostPath returns a task of a service for which it is pointless to wait, or nil.
func (j *Judge) lackingHostPath(s *v1.Service) *v1.Task {
	if time.Since(j.began) < restartTime {
		return nil
	}
	for _, t := range j.TasksOf(s.Metadata.Name) {
		if policy.IsCurrent(s, t) && health.LacksHostPath(t) {
			return t
		}
	}
	return nil
}

// Inability returns what keeps tasks from starting on a node that is up, or "".
func (j *Judge) Inability(node string) string {
	o, _ := j.snapshot.Get(meta.Key{Kind: v1.NodeKind.Name, Name: node})
	if n, ok := o.(*v1.Node); ok && n.Status.State != v1.NodeDown && v1.DiskFaultOf(n).PreventsTasks() {
		return health.Inability(n)
	}
	return ""
}

// Warnings returns what is wrong with the services whatever the verdict is: volumes of their images at which they have no
// mount, and ports that are closed on some nodes.
func (j *Judge) Warnings() (all []string) {
	for _, key := range j.Keys {
		if text := Unmounted(j.TasksOf(key.Name)); text != "" {
			all = append(all, refName(key)+": "+text)
		}
		if s := j.Service(key); s != nil {
			in := j.Input()
			if closed, isEverywhere := in.Firewalled(s); len(closed) > 0 && !isEverywhere {
				all = append(all, closed[0].WithRemedy())
			}
		}
	}
	return all
}

// Unmounted names the volumes of their images at which tasks have no mount, or returns "".
func Unmounted(tasks []*v1.Task) string {
	paths := v1.UnmountedPaths(tasks...)
	if len(paths) == 0 {
		return ""
	}
	return "nothing is mounted at " + strings.Join(paths, " and ") +
		", which the image declares as a volume; what is written there is lost at each restart: warrenctl help storage"
}

// Absences names the services of a change that is done which were only seen to run on the nodes that are up.
func (j *Judge) Absences() (all []string) {
	for _, key := range j.Keys {
		if c := health.Census(j.Input(), j.Service(key)); c.Away > 0 {
			all = append(all, fmt.Sprintf("%s runs %d of %d tasks; the others wait for node %s, which %s",
				refName(key), c.Running, c.Running+c.Away, c.Node, cmp.Or(j.Inability(c.Node), "is Down")))
		}
	}
	return all
}

// CachedImages names the services that run an image from the cache, since no registry has resolved its tag.
func (j *Judge) CachedImages() (all []string) {
	for _, key := range j.Keys {
		if s := j.Service(key); s != nil && s.Status.Image.Fallback != "" {
			all = append(all, refName(key)+": "+s.Status.Image.Fallback)
		}
	}
	return all
}
