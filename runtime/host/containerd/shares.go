package containerd

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/runtimespec"
	"warren.io/warren/runtime/host/containerd/sources"
	"warren.io/warren/runtime/host/internal/proc"
	"warren.io/warren/runtime/host/leases"
	"warren.io/warren/runtime/host/shares"
	"warren.io/warren/runtime/internal/delay"
)

// shareCheckInterval is how often file servers are checked, and how long one may take to answer.
const shareCheckInterval = 10 * time.Second

// servers mounts what tasks need from file servers.
type servers struct {
	*env
	*table
	sources sources.Store
	// leasedVolumes returns the local volumes for which a container that is about to start needs a lease.
	leasedVolumes func(context.Context, host.Task) ([]string, error)
}

func (s *servers) shareTable() *shares.Table {
	return shares.ForDir(filepath.Join(s.paths.Run, "shares"), s.log)
}

func (s *servers) leasesDir() string { return filepath.Join(s.paths.Run, "leases") }

func (s *servers) leases() *leases.Table { return leases.ForDir(s.leasesDir()) }

// shareOf returns what a mount of a task needs from a server.
func (s *servers) shareOf(t host.Task, m *v1.Mount) (host.Share, error) {
	share := host.Share{Driver: m.Share.Driver, Source: m.Share.Source, Options: m.Share.Options, Exclusive: m.Exclusive(), ReadOnly: m.ReadOnly, ID: shareID(&t, m)}
	if m.Share.Credentials == "" {
		return share, nil
	}
	key := sources.SecretKey(m.Share.Credentials)
	all, err := s.sources.Read(t, key)
	if err != nil {
		return share, err
	}
	for name, to := range map[string]*string{"username": &share.User, "password": &share.Password, "domain": &share.Domain} {
		// Files and terminals add a newline, which does not belong to the value.
		if *to = strings.TrimRight(string(all[name]), "\r\n"); *to == "" && name != "domain" {
			return share, fmt.Errorf("%w: %s has no %s, which volume %s needs", errInvalid, key, name, m.Volume)
		}
	}
	return share, nil
}

// shareID returns the same ID for mounts that can have one share in common: those of the same source, options and version of the credentials. A task
// that writes alone has a share of its own.
func shareID(t *host.Task, m *v1.Mount) string {
	version := ""
	for _, x := range t.Sources {
		if m.Share.Credentials != "" && x.Key() == sources.SecretKey(m.Share.Credentials) {
			version = fmt.Sprint(x.Version)
		}
	}
	parts := []string{string(m.Share.Driver), m.Share.Source, m.Share.Options, m.Share.Credentials, version}
	if m.Exclusive() {
		parts = append(parts, fmt.Sprint(cmp.Or(t.Within, t.Name), t.UID))
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", parts))
	return hex.EncodeToString(sum[:6])
}

// errSuperseded ends an attempt without a report: the desired state has changed.
var errSuperseded = errors.New("is no longer needed with its previous settings")

// mountShares returns when all shares of a task are mounted. It keeps trying, and publishes why, until the desired state changes: a server that boots
// more slowly than this machine is no failure of the task.
func (s *servers) mountShares(t host.Task, w *worker) error {
	hasShare := slices.ContainsFunc(t.Template.Mounts, func(m v1.Mount) bool { return m.Share != nil })
	hasStandby := slices.ContainsFunc(t.Volumes, func(v host.Volume) bool { return v.Standby.Node != "" })
	if t.Attempt == 0 || !hasShare && !hasStandby {
		return nil
	}
	ctx, done := w.interruptible(t)
	if ctx == nil {
		return errSuperseded
	}
	defer done()
	defer func() { w.tries = 0 }()
	for published := ""; ; w.backOff() {
		if ctx.Err() != nil {
			return errSuperseded // it may also be wanted with another password
		}
		err := s.mountEach(ctx, t)
		if err == nil || errors.Is(err, errInvalid) {
			return err
		}
		if len(t.Template.LAN) > 0 { // without a lease, its successor on another node may need the addresses
			err = errors.Join(err, w.detachLAN())
		}
		if !hasShare {
			w.tries = min(w.tries, 3) // asking is cheap, and a database is waiting
		}
		if err.Error() != published {
			published = err.Error()
			w.publishPulling("waits for "+published, time.Time{}, v1.ReasonUndelivered)
		}
	}
}

func (s *servers) mountEach(ctx context.Context, t host.Task) error {
	if err := s.takeLease(ctx, t); err != nil {
		return err
	}
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.Share == nil {
			continue
		}
		share, err := s.shareOf(t, m)
		if err == nil {
			err = s.shareTable().Mount(ctx, share)
		}
		if err != nil {
			return fmt.Errorf("volume %s: %w", m.Volume, err)
		}
	}
	return nil
}

// bindShares adds the shares of a task to its mounts.
func (s *servers) bindShares(ctx context.Context, made *taskMounts, t host.Task, usr specs.User) error {
	var ids []string
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.workers[t.Name].shares = ids // they stay in use if the password changes while the task runs
	}()
	if err := s.takeLease(ctx, t); err != nil { // again, since the image may have taken its time
		return fmt.Errorf("no lease: waits for %w", err)
	}
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.Share == nil {
			continue
		}
		share, err := s.shareOf(t, m)
		if err != nil {
			return err
		}
		ids = append(ids, share.ID)
		f, err := s.shareTable().Open(ctx, share.ID, strings.Trim(filepath.Clean("/"+m.Share.Path), "/"), int(usr.UID), int(usr.GID))
		if err != nil {
			return fmt.Errorf("volume %s: %w", m.Volume, err)
		}
		file := hostFile{f, m.Target()}
		made.files = append(made.files, file)
		from, err := file.source()
		if err != nil {
			return err
		}
		bind := runtimespec.Bind(from, m.Target(), runtimespec.Access(m.ReadOnly))
		bind.Options = append(bind.Options, shares.BindOptions(m.Share.Options)...)
		made.list = append(made.list, bind)
	}
	return nil
}

// watchShares unmounts shares that no task needs any more, and reports servers that do not answer.
func (s *servers) watchShares() {
	for {
		var silent, back []host.Share
		if s.knowsDesired() { // before that, no task would get the events
			silent, back = s.shareTable().Prune(s.usesShare)
		}
		s.setSilentShares(s.shareTable().Silent())
		for _, share := range silent {
			s.emitForShare(share, true, host.ReasonServerSilent, silenceMessage(share))
		}
		for _, share := range back {
			s.emitForShare(share, false, host.ReasonServerBack, share.Source+" answers again")
		}
		if !delay.Sleep(s.ctx, shareCheckInterval) {
			return
		}
	}
}

func (s *servers) knowsDesired() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.desiredKnown
}

// usesShare reports whether a task may have a share mounted. One that is being removed still does.
func (s *servers) usesShare(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.desiredKnown {
		return true
	}
	for _, w := range s.workers {
		if w.want == nil || w.adopted && len(w.want.Template.Mounts) > 0 || slices.Contains(w.shares, id) || mountsShare(w.want, id) {
			return true
		}
	}
	return false
}

func mountsShare(t *host.Task, id string) bool {
	return slices.ContainsFunc(t.Template.Mounts, func(m v1.Mount) bool { return m.Share != nil && shareID(t, &m) == id })
}

// emitForShare emits an event for each task that uses a share.
func (s *servers) emitForShare(share host.Share, warning bool, reason, message string) {
	s.mu.Lock()
	var users []string
	for name, w := range s.workers {
		if w.needsShare(share) {
			users = append(users, name)
		}
	}
	s.mu.Unlock()
	for _, name := range users {
		s.emit(host.Event{Task: name, Warning: warning, Reason: reason, Message: message})
	}
}

// takeLease has managers confirm that a task may write a volume that only one task writes. From then on its shim ends it when they no longer do.
func (s *servers) takeLease(ctx context.Context, t host.Task) error {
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
		l.Mounts, volume = append(l.Mounts, s.shareTable().Path(share.ID)), m.Volume
	}
	var err error
	if l.Volumes, err = s.leasedVolumes(ctx, t); err != nil {
		return err
	}
	if len(l.Volumes) > 0 {
		l.For = min(cmp.Or(l.For, v1.StandbyLease), v1.StandbyLease)
		volume, _ = v1.ParseDataID(l.Volumes[0])
	}
	if volume == "" {
		return s.leases().Release(t.Name)
	}
	switch err := s.leases().Acquire(ctx, t.Name, l); {
	case err != nil && len(l.Mounts) == 0:
		return fmt.Errorf("the lease to write volume %s: %w", volume, err)
	case err != nil:
		return fmt.Errorf("a manager to confirm that no other task writes volume %s: %w", volume, err)
	}
	return nil
}

// leaseExpired reports whether a process was ended because its lease had expired, and tells people.
func (c *container) leaseExpired(e exitStatus) bool {
	l, leased := c.h.leases().Get(c.name)
	if !leased || e.code != 128+int(syscall.SIGKILL) || l.Until > leases.BootTime() {
		return false
	}
	text := "was stopped, since no manager confirmed for %s that it may continue; it is the single writer of a volume on a server, and another node may start it"
	if len(l.Mounts) == 0 {
		text = "was stopped, since neither the managers nor the standby of its volume confirmed for %s that it may continue"
	}
	text = fmt.Sprintf(text, l.Length())
	c.h.emit(host.Event{Task: c.name, Warning: true, Reason: host.ReasonUnconfirmed, Message: text})
	// By the time the managers hear of it, they may have replaced the task. A worker can then only report on itself.
	c.h.emit(host.Event{Warning: true, Reason: "LeaseExpired", Message: "task " + l.Task + " " + text})
	return true
}

// endLease returns when everything that a task wrote alone is on the server, or can never get there: another node may write next.
func (s *servers) endLease(task string) error {
	err := s.unmountExclusive(task)
	if err == nil {
		err = s.leases().Release(task) // last: after a kill before it, all this is repeated
	}
	if err != nil {
		return fmt.Errorf("release lease: %w", err)
	}
	return nil
}

// unmountExclusive unmounts what a container wrote alone whose process has ended. Its next attempt mounts it again.
func (s *servers) unmountExclusive(task string) error {
	ended := func() bool { return len(proc.ThreadsIn(s.groups.Group(task))) == 0 }
	l, _ := s.leases().Get(task)
	for _, at := range l.Mounts {
		shared := false // with another container of the task
		for other, x := range s.leases().All() {
			shared = shared || other != task && slices.Contains(x.Mounts, at)
		}
		if shared && !ended() { // what it waits for cannot be made to fail before the others have ended
			return leases.ErrUnflushed
		}
		if !shared {
			if err := s.shareTable().Release(filepath.Base(at), ended); err != nil {
				return err
			}
		}
	}
	return nil
}

// admitWriter returns the IDs of the local volumes for which a container needs a lease.
func (h *Host) admitWriter(ctx context.Context, t host.Task) (leased []string, _ error) {
	writes := t.Template.Volumes()
	for _, v := range t.Volumes {
		if !writes[v.Name] {
			continue
		}
		needsLease, err := h.volumes.AdmitWriter(ctx, v)
		if err != nil {
			return nil, fmt.Errorf("volume %s: %w", v.Name, err)
		}
		if needsLease {
			leased = append(leased, v.ID())
		}
	}
	return leased, nil
}
