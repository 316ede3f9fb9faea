package shares

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"github.com/opencontainers/runtime-spec/specs-go"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/lifecycle"
	"warren.io/warren/runtime/host/containers/sources"
	"warren.io/warren/runtime/host/images/ociarchive"
	"warren.io/warren/runtime/host/machine/cgroups"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/internal/delay"
)

// This file mounts what containers need from file servers, and holds the leases of single writers.

// shareCheckInterval is how often file servers are checked, and how long one may take to answer.
const shareCheckInterval = 10 * time.Second

// Supervisor knows which container has which shares.
type Supervisor struct {
	RunDir   string
	Log      logr.Logger
	Groups   *cgroups.Tree
	Unit     *systemd.Unit // keeps the guards of leases
	Sources  sources.Store
	Volumes  *volumes.Store
	Tasks    lifecycle.TaskSource
	Emit     func(host.Event)
	OnChange func() // Warning may return something else

	mu           sync.Mutex     // never held during I/O or a callback, so the host may take it below its own lock
	uses         map[string]use // by container
	silentShares []host.Share   // whose servers do not answer
}

// use is what the running attempt of a container has mounted.
type use struct {
	ids     []string
	adopted bool // an earlier run has started it, so the IDs are unknown
}

// Adopt records that an earlier run has started a container.
func (s *Supervisor) Adopt(container string) { s.setUse(container, use{adopted: true}) }

// Forget records that a container has no shares any more.
func (s *Supervisor) Forget(container string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.uses, container)
}

// HasShares reports whether Open has given a container a share.
func (s *Supervisor) HasShares(container string) bool { return len(s.useOf(container).ids) > 0 }

func (s *Supervisor) setUse(container string, u use) {
	s.mu.Lock()
	defer s.mu.Unlock()
	meta.SetEntry(&s.uses, container, u)
}

func (s *Supervisor) useOf(container string) use {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.uses[container]
}

// Table returns the mounts of shares on this node.
func (s *Supervisor) Table() *Table {
	return ForDir(filepath.Join(s.RunDir, "shares"), s.Log)
}

// shareOf returns what a mount of a task needs from a server.
func (s *Supervisor) shareOf(t host.Task, m *v1.Mount) (host.Share, error) {
	share := host.Share{Driver: m.Share.Driver, Source: m.Share.Source, Options: m.Share.Options, Exclusive: m.Exclusive(), ReadOnly: m.ReadOnly, ID: shareID(&t, m)}
	if m.Share.Credentials == "" {
		return share, nil
	}
	key := sources.SecretKey(m.Share.Credentials)
	all, err := s.Sources.Read(t, key)
	if err != nil {
		return share, err
	}
	for name, to := range map[string]*string{"username": &share.User, "password": &share.Password, "domain": &share.Domain} {
		// Files and terminals add a newline, which does not belong to the value.
		if *to = strings.TrimRight(string(all[name]), "\r\n"); *to == "" && name != "domain" {
			return share, fmt.Errorf("%w: %s has no %s, which volume %s needs", ociarchive.ErrInvalid, key, name, m.Volume)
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

// Mount tries once to take the lease of a task and to mount its shares.
func (s *Supervisor) Mount(ctx context.Context, t host.Task) error {
	if err := s.TakeLease(ctx, t); err != nil {
		return err
	}
	for i := range t.Template.Mounts {
		m := &t.Template.Mounts[i]
		if m.Share == nil {
			continue
		}
		share, err := s.shareOf(t, m)
		if err == nil {
			err = s.Table().Mount(ctx, share)
		}
		if err != nil {
			return fmt.Errorf("volume %s: %w", m.Volume, err)
		}
	}
	return nil
}

// Open opens the directories of a task on its mounted shares, and hands each to bind, which has to close it.
func (s *Supervisor) Open(ctx context.Context, t host.Task, usr specs.User, bind func(*v1.Mount, *os.File) error) error {
	var ids []string
	defer func() { s.setUse(t.Name, use{ids: ids}) }() // they stay in use if the password changes while the task runs
	if err := s.TakeLease(ctx, t); err != nil {        // again, since the image may have taken its time
		return fmt.Errorf("%w: waits for %w", ErrNoLease, err)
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
		f, err := s.Table().Open(ctx, share.ID, strings.Trim(filepath.Clean("/"+m.Share.Path), "/"), int(usr.UID), int(usr.GID))
		if err != nil {
			return fmt.Errorf("volume %s: %w", m.Volume, err)
		}
		if err := bind(m, f); err != nil {
			return err
		}
	}
	return nil
}

// Run unmounts shares that no task needs any more, and reports servers that do not answer.
func (s *Supervisor) Run(ctx context.Context) {
	for {
		var silent, back []host.Share
		if s.Tasks().DesiredKnown { // before that, no task would get the events
			silent, back = s.Table().Prune(s.InUse)
		}
		s.setSilentShares(s.Table().Silent())
		for _, share := range silent {
			s.emitForShare(share, true, host.ReasonServerSilent, silenceMessage(share))
		}
		for _, share := range back {
			s.emitForShare(share, false, host.ReasonServerBack, share.Source+" answers again")
		}
		if !delay.Sleep(ctx, shareCheckInterval) {
			return
		}
	}
}

// InUse reports whether a task may have a share mounted. One that is being removed still does.
func (s *Supervisor) InUse(id string) bool {
	all := s.Tasks()
	return !all.DesiredKnown || slices.ContainsFunc(all.Tasks, func(t lifecycle.ListedTask) bool {
		u := s.useOf(t.Name)
		isUnknown := t.Want == nil || u.adopted && len(t.Want.Template.Mounts) > 0
		return isUnknown || slices.Contains(u.ids, id) || mountsShare(t.Want, id)
	})
}

func mountsShare(t *host.Task, id string) bool {
	return slices.ContainsFunc(t.Template.Mounts, func(m v1.Mount) bool { return m.Share != nil && shareID(t, &m) == id })
}

// emitForShare emits an event for each task that uses a share.
func (s *Supervisor) emitForShare(share host.Share, warning bool, reason, message string) {
	for _, t := range s.Tasks().Tasks {
		if s.useOf(t.Name).needsShare(t.Want, share) {
			s.Emit(host.Event{Task: t.Name, Warning: warning, Reason: reason, Message: message})
		}
	}
}

// Warning says which server of a container does not answer, or returns "". want may be nil.
func (s *Supervisor) Warning(container string, want *host.Task) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, share := range s.silentShares {
		if s.uses[container].needsShare(want, share) {
			return silenceMessage(share)
		}
	}
	return ""
}

// needsShare reports whether a container uses a share, also one that was mounted with an earlier password.
func (u use) needsShare(want *host.Task, share host.Share) bool {
	if want == nil {
		return false
	}
	if slices.Contains(u.ids, share.ID) || mountsShare(want, share.ID) {
		return true
	}
	// Only the process that has started a container knows the IDs of its shares.
	hasSource := func(m v1.Mount) bool { return m.Share != nil && m.Share.Source == share.Source }
	return u.adopted && slices.ContainsFunc(want.Template.Mounts, hasSource)
}

// silenceMessage begins with the share, by which clients find its events.
func silenceMessage(share host.Share) string {
	effect := "reads and writes on it block until it answers"
	if strings.HasPrefix(share.Source, "//") { // a client of SMB gives up after a while, unless it is told not to
		effect = "reads and writes on it fail, and the latest writes may be lost"
	}
	return fmt.Sprintf("%s did not answer for %s; %s", share.Source, shareCheckInterval, effect)
}

func (s *Supervisor) setSilentShares(silent []host.Share) {
	s.mu.Lock()
	changed := !slices.EqualFunc(s.silentShares, silent, func(a, b host.Share) bool { return a.ID == b.ID })
	s.silentShares = silent
	s.mu.Unlock()
	if changed {
		s.OnChange()
	}
}
