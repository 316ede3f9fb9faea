package shares

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/proc"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/host/volumes/leaseguard"
	"warren.io/warren/runtime/host/volumes/leases"
)

// LeasesDir returns the directory of the leases.
func (s *Supervisor) LeasesDir() string { return filepath.Join(s.RunDir, "leases") }

// Leases returns the leases of this node.
func (s *Supervisor) Leases() *leases.Table { return leases.ForDir(s.LeasesDir()) }

// ErrNoLease is returned by Open if the lease of a task was not confirmed.
var ErrNoLease = errors.New("no lease")

// TakeLease has managers confirm that a task may write a volume that only one task writes. From then on its shim ends it when they no longer do.
func (s *Supervisor) TakeLease(ctx context.Context, t host.Task) error {
	l := leases.Lease{Task: cmp.Or(t.Within, t.Name), UID: t.UID, For: t.Template.Lease()}
	volume := ""
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if !m.Exclusive() {
			continue
		}
		share, err := s.shareOf(t, m)
		if err != nil {
			return fmt.Errorf("volume %s: %w", m.Volume, err)
		}
		l.Mounts, volume = append(l.Mounts, s.Table().Path(share.ID)), m.Volume
	}
	var err error
	if l.Volumes, err = s.admitWriter(ctx, t); err != nil {
		return err
	}
	if len(l.Volumes) > 0 {
		l.For = min(cmp.Or(l.For, v1.StandbyLease), v1.StandbyLease)
		volume, _ = v1.ParseDataID(l.Volumes[0])
	}
	if volume == "" {
		return s.Leases().Release(t.Name)
	}
	switch err := s.Leases().Acquire(ctx, t.Name, l); {
	case err != nil && len(l.Mounts) == 0:
		return fmt.Errorf("the lease to write volume %s: %w", volume, err)
	case err != nil:
		return fmt.Errorf("a manager to confirm that no other task writes volume %s: %w", volume, err)
	}
	return nil
}

// admitWriter returns the IDs of the local volumes for which a container needs a lease.
func (s *Supervisor) admitWriter(ctx context.Context, t host.Task) (leased []string, _ error) {
	writes := t.Template.Volumes()
	for _, v := range t.Volumes {
		if !writes[v.Name] {
			continue
		}
		needsLease, err := s.Volumes.AdmitWriter(ctx, v)
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		if needsLease {
			leased = append(leased, v.ID())
		}
	}
	return leased, nil
}

// LeaseExpired reports whether a process was ended because its lease had expired, and tells people.
func (s *Supervisor) LeaseExpired(container string, exitCode int) bool {
	l, leased := s.Leases().Get(container)
	if !leased || exitCode != 128+int(syscall.SIGKILL) || l.Until > leases.BootTime() {
		return false
	}
	text := "was stopped, since no manager confirmed for %s that it may continue; it is the single writer of a volume on a server, and another node may start it"
	if len(l.Mounts) == 0 {
		text = "was stopped, since neither the managers nor the standby of its volume confirmed for %s that it may continue"
	}
	text = fmt.Sprintf(text, l.Length())
	s.Emit(host.Event{Task: container, Warning: true, Reason: host.ReasonUnconfirmed, Message: text})
	// By the time the managers hear of it, they may have replaced the task. A worker can then only report on itself.
	s.Emit(host.Event{Warning: true, Reason: "LeaseExpired", Message: "task " + l.Task + " " + text})
	return true
}

// EndLease returns when everything that a task wrote alone is on the server, or can never get there: another node may write next.
func (s *Supervisor) EndLease(task string) error {
	err := s.UnmountExclusive(task)
	if err == nil {
		err = s.Leases().Release(task) // last: after a kill before it, all this is repeated
	}
	if err != nil {
		return fmt.Errorf("release lease: %w", err)
	}
	return nil
}

// UnmountExclusive unmounts what a container wrote alone whose process has ended. Its next attempt mounts it again.
func (s *Supervisor) UnmountExclusive(task string) error {
	ended := func() bool { return len(proc.ThreadsIn(s.Groups.Group(task))) == 0 }
	l, _ := s.Leases().Get(task)
	for _, at := range l.Mounts {
		shared := false // with another container of the task
		for other, x := range s.Leases().All() {
			shared = shared || other != task && slices.Contains(x.Mounts, at)
		}
		if shared && !ended() { // what it waits for cannot be made to fail before the others have ended
			return leases.ErrUnflushed
		}
		if !shared {
			if err := s.Table().Release(filepath.Base(at), ended); err != nil {
				return err
			}
		}
	}
	return nil
}

// GuardLease has the kernel end a process with its lease, if it has one. Unlike its shim, that cannot die first.
func (s *Supervisor) GuardLease(want *host.Task, pid int, shim string) error {
	if _, leased := s.Leases().Get(want.Name); !leased {
		return nil
	}
	writer := leaseguard.Writer{PID: pid, Lease: s.Leases().Path(want.Name)}
	if ownsLAN := len(want.Template.LAN) > 0 && want.Within == ""; ownsLAN {
		writer.LinkGroup = netif.TaskLinkGroup
	}
	err := leaseguard.Start(shim, writer, func(guard int) { s.Unit.Adopt(guard) })
	if errors.Is(err, leaseguard.ErrUntraced) { // as where a security module forbids ptrace
		message := "it would outlast its lease if all of Warren's processes on its node died: " + err.Error()
		s.Emit(host.Event{Task: want.Name, Warning: true, Reason: "LeaseUnguarded", Message: message})
		return nil
	}
	return err
}
