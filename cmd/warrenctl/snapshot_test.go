package warrenctl

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// someSnapshots are those of the volume db.
type someSnapshots struct{ all []host.Snapshot }

func (s *someSnapshots) find(volume, name string) (int, error) {
	if volume != "db" {
		return 0, fmt.Errorf("volume %q: %w", volume, store.ErrNotFound)
	}
	at := slices.IndexFunc(s.all, func(x host.Snapshot) bool { return x.Name == name })
	if at < 0 {
		return 0, fmt.Errorf("snapshot %s@%s: %w", volume, name, host.ErrNotFound)
	}
	return at, nil
}

func (s *someSnapshots) Snapshot(_ context.Context, volume, name string, _ func(int64)) (host.Snapshot, error) {
	if name == "" {
		name = "20261223-120000"
	}
	if _, err := s.find(volume, name); err == nil {
		return host.Snapshot{}, fmt.Errorf("%w: %s@%s", host.ErrExists, volume, name)
	} else if volume != "db" {
		return host.Snapshot{}, err
	}
	made := host.Snapshot{Name: name, Made: ctltest.Noon.Add(-time.Hour), Size: 5 << 20, Still: 12 * time.Millisecond}
	s.all = append(s.all, made)
	return made, nil
}

func (s *someSnapshots) ListSnapshots(_ context.Context, volume string) ([]host.Snapshot, error) {
	if volume != "db" {
		_, err := s.find(volume, "")
		return nil, err
	}
	return s.all, nil
}

func (s *someSnapshots) RestoreSnapshot(_ context.Context, volume, name string, _ func(int64)) (host.Snapshot, error) {
	_, err := s.find(volume, name)
	return host.Snapshot{Name: "before-restore-20261223-120000"}, err
}

func (s *someSnapshots) RemoveSnapshot(_ context.Context, volume, name string) error {
	at, err := s.find(volume, name)
	if err == nil {
		s.all = slices.Delete(s.all, at, at+1)
	}
	return err
}
