package tasks

import (
	"cmp"
	"slices"
	"strings"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/internal/trigger"
	"warren.io/warren/runtime/host"
)

// attemptOf returns the current attempt on the host, or 0 before the first.
func attemptOf(s *host.State) int {
	if s == nil {
		return 0
	}
	return s.Attempt
}

// hold prevents the next attempt for a reason. Meanwhile the image is pulled.
func (d *decision) hold(s *host.State, reason, message string) {
	d.want.Attempt = attemptOf(s)
	if !lacksImage(d.status.Reason) {
		d.status.Reason, d.status.Message = reason, message
	}
}

// lacksImage reports whether the reason of a task is that its image cannot be fetched now.
func lacksImage(reason string) bool {
	return reason == v1.ReasonImagePull || reason == v1.ReasonPullWindow
}

// clearPrepared clears ReasonPrepared from a task that does not wait for room, or its predecessor would be stopped for it.
func (d *decision) clearPrepared() {
	if d.status.Reason == v1.ReasonPrepared {
		d.status.Reason, d.status.Message = "", ""
	}
}

// containerStates returns the states of the init containers and sidecars of a task. seen is sorted.
func containerStates(t *v1.Task, seen []host.State) (of []host.State) {
	prefix := t.Metadata.Name + "_"
	at, _ := slices.BinarySearchFunc(seen, prefix, func(s host.State, name string) int { return strings.Compare(s.Name, name) })
	for ; at < len(seen) && strings.HasPrefix(seen[at].Name, prefix); at++ {
		if seen[at].Within == t.Metadata.Name && seen[at].UID == t.Metadata.UID {
			of = append(of, seen[at])
		}
	}
	return of
}

// otherContainers decides about the init containers and sidecars of a task, and returns the ones that should exist. The task starts
// when its init containers have succeeded and its sidecars run. The sidecars stay until it has ended.
func (d *decision) otherContainers(t *v1.Task, s *host.State, seen []host.State, now time.Time, given func() host.Task) (want []host.Task) {
	if len(t.Spec.InitContainers)+len(t.Spec.Sidecars) == 0 {
		return nil
	}
	others := containers{d: d, t: t, seen: containerStates(t, seen), now: now, given: d.want, forbidden: d.forbidden}
	switch {
	case !d.wanted && s == nil: // they stop after the task
		d.gone = d.gone && len(others.seen) == 0
		return nil
	case !d.wanted:
		others.given = given()
		return others.stay()
	case d.status.Phase.Terminal():
		return others.ended()
	}
	begins := d.want.Attempt > attemptOf(s)
	d.status.Initialized = 0
	for i := range t.Spec.InitContainers {
		c := &t.Spec.InitContainers[i]
		done := others.add(c, begins, true)
		if done {
			d.status.Initialized++
		}
		if begins && !done {
			begins = false
			others.wait(s, c, "init container")
		}
	}
	for i := range t.Spec.Sidecars {
		c := &t.Spec.Sidecars[i]
		runs := others.add(c, begins || s != nil && s.Phase == host.Running, false)
		switch {
		case runs:
		case begins:
			others.wait(s, c, "sidecar")
		case d.status.Ready:
			d.status.Ready = false
			d.status.Reason, d.status.Message = v1.ReasonSidecar, "sidecar "+c.Name+others.trouble()
		}
	}
	if begins {
		d.clearPrepared()
	} else if d.status.Reason == v1.ReasonPrepared {
		others.fetch()
	}
	if d.status.Phase.Terminal() {
		return others.ended()
	}
	return others.want
}

// containers are the init containers and sidecars of a task.
type containers struct {
	d    *decision
	t    *v1.Task
	seen []host.State
	now  time.Time
	// forbidden is set if the cluster does not allow the task any more: nothing of it is restarted.
	forbidden bool
	given     host.Task // the main container, with its secrets, configs and volumes
	want      []host.Task
	last      decision // about the last added container
}

func (c *containers) state(name string) *host.State {
	for i := range c.seen {
		if c.seen[i].Name == v1.ContainerName(c.t.Metadata.Name, name) {
			return &c.seen[i]
		}
	}
	return nil
}

// stay keeps the running sidecars as they are.
func (c *containers) stay() []host.Task {
	for i := range c.t.Spec.Sidecars {
		if s := c.state(c.t.Spec.Sidecars[i].Name); s != nil {
			c.add(&c.t.Spec.Sidecars[i], false, false)
		}
	}
	return c.want
}

// add adds a container, and reports whether it is in the state that the task needs. While it may not start, its image is pulled.
func (c *containers) add(x *v1.Container, begins, once bool) bool {
	s, before := c.state(x.Name), 0
	if s != nil && s.Earlier != c.given.Earlier { // it has run the other template of the task
		s, before = nil, s.Attempt
	}
	p := &v1.Task{Metadata: c.t.Metadata}
	p.Metadata.Name, p.Metadata.Deleted = v1.ContainerName(c.t.Metadata.Name, x.Name), time.Time{}
	p.Spec = v1.TaskSpec{Service: c.t.Spec.Service, Slot: c.t.Spec.Slot, TaskTemplate: c.t.Spec.ContainerTemplate(x)}
	p.Spec.ImageDigest = c.digestOf(x)
	if s != nil {
		p.Status.ImageDigest = s.ImageDigest
	}
	switch r := &p.Spec.Restart; {
	case !once:
		r.Policy, r.MaxAttempts = v1.RestartAlways, 0
	case r.Policy == v1.RestartAlways:
		r.Policy = v1.RestartOnFailure
	}
	d := decide(p, retryable(c.t, s), c.now)
	c.reportImage(x, &d)
	d.want.Attempt = max(d.want.Attempt, 1)
	d.fillInLabels(p, s, c.t.Spec.Node, c.d.nodeLabels)
	if d.want.Attempt += before; !begins || c.forbidden {
		d.want.Attempt = before + attemptOf(s)
	}
	d.want.Earlier, d.want.NeedsImageVolumes, d.want.Healthcheck = c.given.Earlier, false, nil // only the main container gets them
	d.want.Within, d.want.Sources, d.want.Volumes = c.t.Metadata.Name, c.given.Sources, c.given.Volumes
	d.want.MustFinish = c.given.MustFinish && once // a sidecar runs until it is stopped
	c.want, c.last = append(c.want, d.want), d
	if begins || !once {
		c.d.after = trigger.Sooner(c.d.after, d.after)
	}
	if !once { // a sidecar that crashes repeatedly fails an update, like the task itself
		c.d.status.Failures = max(c.d.status.Failures, d.status.Failures)
	}
	if once {
		return d.status.Phase == v1.TaskComplete
	}
	return s != nil && s.Phase == host.Running
}

// digestOf returns the digest of a container's image, or "" if the host has to resolve it.
func (c *containers) digestOf(x *v1.Container) string {
	switch {
	case x.Image == "":
		return cmp.Or(c.t.Spec.ImageDigest, c.d.status.ImageDigest)
	case c.given.Earlier: // what the task was given is about the other template
		return ""
	}
	return v1.TaskDigest(c.t, v1.Tag{Container: x.Name, Image: x.Image})
}

// reportImage gives a container with an image of its own its pull policy, and reports what its tag resolved to. A digest counts only when the
// image is here: the registry may delete it during the pull.
func (c *containers) reportImage(x *v1.Container, d *decision) {
	if x.Image == "" {
		return
	}
	d.want.PullPolicy = v1.PullPolicyOf(&c.t.Metadata, x.Name)
	if c.given.Earlier {
		d.want.PullPolicy, d.want.LastDigest = v1.PullIfNotPresent, "" // a rollback must not take newer content
		return
	}
	st := &c.d.status
	st.ImageFallback = cmp.Or(st.ImageFallback, d.status.ImageFallback)
	if !d.status.StartedAt.IsZero() {
		st.ContainerImages = st.ContainerImages.With(x.Image, d.status.ImageDigest)
	}
}

// wait holds the task until the last added container is in the required state, or ends the task if that is impossible.
func (c *containers) wait(s *host.State, x *v1.Container, kind string) {
	name := kind + " " + x.Name
	c.d.status.Failures = max(c.d.status.Failures, c.last.status.Failures)
	switch p := c.last.status; {
	case p.Phase == v1.TaskRejected:
		c.d.want.Attempt = attemptOf(s)
		c.reject(name, p.Reason, p.Message, p.Platforms)
	case p.Phase == v1.TaskFailed:
		c.d.want.Attempt = attemptOf(s)
		c.d.end(p.Phase, p.Reason, name+": "+p.Message, c.now)
	case lacksImage(p.Reason), p.Reason == v1.ReasonHostDataMissing:
		c.d.hold(s, p.Reason, name+c.trouble())
	case p.Reason == v1.ReasonCrashLoop:
		if c.last.event.Reason != "" && c.t.Status.Reason != v1.ReasonCrashLoop {
			c.d.event = c.last.event
			c.d.event.Message = name + " " + c.last.event.Message
		}
		c.d.hold(s, p.Reason, name+c.trouble())
	case p.Phase == v1.TaskPreparing && p.Reason == "" && c.last.want.Attempt > 0: // pulling its image does not count for an update's deadline
		c.d.hold(s, "", "")
	default:
		c.d.hold(s, v1.ReasonInitializing, "waits for "+name+c.trouble())
	}
}

// reject ends a task with a container that can never run on this node.
func (c *containers) reject(name, reason, message string, platforms []string) {
	c.d.end(v1.TaskRejected, reason, name+": "+message, c.now)
	if reason == host.ReasonPlatformMismatch {
		c.d.status.Platforms = platforms
	}
}

// trouble returns the message of the last added container.
func (c *containers) trouble() string {
	if m := c.last.status.Message; m != "" {
		return ": " + m
	}
	return ""
}

// fetch reports images that were not pulled yet: the task does not count as prepared before, or its predecessor would be stopped for
// it.
func (c *containers) fetch() {
	for _, name := range c.t.Spec.ContainerNames() {
		s := c.state(name)
		if s != nil && (s.Attempt > 0 || s.Reason == v1.ReasonPrepared) {
			continue
		}
		c.d.clearPrepared()
		switch {
		case s == nil:
		case s.Phase == host.Rejected:
			c.reject("container "+name, s.Reason, s.Message, s.Platforms)
		case lacksImage(s.Reason):
			c.d.status.Reason, c.d.status.Message = s.Reason, "container "+name+": "+s.Message
		}
		return
	}
}

// ended keeps ended containers, so that people can look at them. Running ones are stopped.
func (c *containers) ended() (want []host.Task) {
	c.want = nil
	for i := range c.t.Spec.InitContainers {
		if x := &c.t.Spec.InitContainers[i]; c.state(x.Name) != nil {
			c.add(x, false, true)
		}
	}
	return c.want
}
