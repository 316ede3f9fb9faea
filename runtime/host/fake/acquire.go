package fake

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
)

// taskResources are those that have an effect on this machine. It only keeps account of the others.
var taskResources = lifecycle.Resources[*container]{
	lifecycle.Files: {Acquire: (*container).setUp},
	lifecycle.Lease: {Acquire: (*container).acquireLease, Release: (*container).releaseLease},
	lifecycle.Image: {Acquire: (*container).pull},
	lifecycle.Network: {Acquire: (*container).attach, Release: func(b *container) error {
		b.address = netip.Addr{}
		return nil
	}},
	lifecycle.Watches: {Release: func(b *container) error {
		b.checkAt = time.Time{}
		return nil
	}},
	lifecycle.UpdateLock: {Adopt: (*container).followUpdateLock},
}

// step is a part of an attempt that takes time.
type step int

const (
	resolving step = iota + 1
	pulling
	creating
	removing
)

const pullRetry = 10 * time.Second

// timeLeft begins a step that takes some extra time, unless it has begun, and returns the time until its end.
func (b *container) timeLeft(s step, extra time.Duration) time.Duration {
	switch {
	case b.progress > s:
		return 0
	case b.progress < s:
		b.progress, b.stepEnds = s, b.machine.after(extra)
	}
	return b.stepEnds.Sub(b.machine.Now())
}

// setUp decides what will happen to an attempt. One that only starts over keeps its fate and its progress.
func (b *container) setUp() error {
	m, t, old := b.machine, b.life.Task, b.began
	isSameAttempt := old != nil && old.UID == t.UID && old.Attempt == t.Attempt && old.Template.Image == t.Template.Image
	if !isSameAttempt || !b.isStarting || b.progress == removing {
		b.attempt, b.exit = attempt{}, lifecycle.Exit{}
		if m.OnStart != nil && t.Attempt > 0 {
			m.OnStart(*t)
		}
		if m.Behavior != nil {
			b.behavior = m.Behavior(*t)
		}
	}
	b.began, b.UID, b.isStarting, b.life.Boot = t, t.UID, true, m.boot()
	b.hasReadiness, b.process.hasLiveness = t.Template.Readiness != nil, t.Template.Liveness != nil
	b.hasReadiness = b.hasReadiness || t.Healthcheck != nil && b.behavior.Healthcheck
	b.volumes, b.tenancy, b.identity = mountsOf(t), tenancyOf(t), m.identityOf(t)
	b.network = networkOf(t)
	m.inheritEviction(b, t)
	return nil
}

func (b *container) pull() error {
	m, t := b.machine, b.life.Task
	wait := lifecycle.Wait{Phase: host.Pulling, Retry: b.timeLeft(resolving, m.pullTime(t.Template.Image, b.behavior))}
	if wait.Retry > 0 {
		return wait
	}
	if b.behavior.NoImage || m.Now().Before(b.behavior.ImageArrives) {
		return lifecycle.Wait{Phase: host.Pulling, Retry: pullRetry, Reason: host.ReasonImagePull, Message: errAsTold.Error()}
	}
	if b.life.Digest == "" { // it is known before the image is here
		b.life.Digest, b.life.Platforms = cmp.Or(t.ImageDigest, Digest), []string{"linux/amd64"}
		if t.ImageDigest == "" && m.Resolve != nil {
			b.life.Digest = m.Resolve(t.Template.Image)
		}
	}
	wait.Retry = b.timeLeft(pulling, 0)
	if wait.Retry > 0 {
		return wait
	}
	if b.behavior.ImageVolume {
		b.life.Unmounted = b.life.Task.Template.Unmounted([]string{"/data"})
	}
	return nil
}

func (b *container) attach() error {
	if left := b.timeLeft(creating, 0); left > 0 {
		return lifecycle.Wait{Phase: host.Creating, Retry: left}
	}
	if !b.address.IsValid() {
		b.address = b.freeAddress()
	}
	b.life.Address = b.address
	if !b.address.IsValid() {
		return errors.New("no address is free")
	}
	return nil
}

// freeAddress returns a free address for a container. The first address of all is the node's.
func (b *container) freeAddress() netip.Addr {
	m := b.machine
	taken := make(map[netip.Addr]bool, len(m.containers))
	for _, other := range m.containers {
		if other != b { // one that a reboot has ended asks for its last address
			taken[cmp.Or(other.address, other.Address)] = true
		}
	}
	var free []netip.Addr
	for a := m.subnet.Addr().Next().Next(); m.subnet.Contains(a); a = a.Next() {
		if !taken[a] && m.ChooseAddress == nil && !b.life.Address.IsValid() {
			return a
		} else if !taken[a] {
			free = append(free, a)
		}
	}
	switch {
	case len(free) == 0:
		return netip.Addr{}
	case m.ChooseAddress != nil:
		address, _ := m.ChooseAddress(b.Name, free)
		return address
	}
	return free[max(slices.Index(free, b.life.Address), 0)]
}
