package images

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/images/registry"
	"warren.io/warren/runtime/internal/delay"
)

// repairTries is how often an incomplete image is requested again after a start: for about a quarter of an hour, since a network may take its time
// to come up. A task that needs the image goes on after that.
const repairTries = 10

// repair fetches what incomplete images lack.
func (s *Store) repair() {
	for tries, first := 1, true; s.ctx.Err() == nil; tries, first = tries+1, false {
		added := s.Added()
		complete, closed := s.repairAll(first)
		if complete {
			return
		}
		var again <-chan time.Time
		if !closed.Opens.IsZero() {
			tries--
			again = time.After(closed.Opens.Sub(closed.Now))
		} else if tries < repairTries {
			again = time.After(delay.JitteredBackoff(tries, time.Second, 5*time.Minute)) // so that not all nodes of a site come at once
		}
		select {
		case <-s.ctx.Done():
		case <-again:
		case <-added:
		}
	}
}

// repairAll tries to repair each image once, and reports whether all are complete, or else whether the pull window is closed. With report it says which
// cannot be fetched.
func (s *Store) repairAll(report bool) (complete bool, closed registry.ClosedError) {
	all, err := s.client.ImageService().List(s.ctx)
	if err != nil {
		s.cfg.Log.Error(err, "cannot check images")
		return false, closed
	}
	var incomplete []string
	for _, img := range all {
		status := s.status(s.ctx, img.Target)
		if status == "" {
			continue
		}
		err := s.pulls.fetchMissing(s.ctx, img)
		if s.ctx.Err() != nil {
			return false, closed
		}
		errors.As(err, &closed)
		if err == nil {
			s.cfg.Log.Info("repaired an image", "image", img.Name)
			s.cfg.OnEvent(host.Event{Reason: host.ReasonImageRepaired, Message: fmt.Sprintf("image %s was damaged; the missing parts were fetched", img.Name)})
			continue
		}
		incomplete = append(incomplete, img.Name)
		if report {
			s.cfg.Log.Error(err, "an image is damaged and cannot be fetched", "image", img.Name, "status", status)
			s.cfg.OnEvent(host.Event{Warning: true, Reason: host.ReasonImageDamaged, Message: fmt.Sprintf(
				"image %s is damaged (%s) and cannot be fetched: %v; try: warrenctl image import FILE", img.Name, status, err)})
		}
	}
	slices.Sort(incomplete)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.incomplete = incomplete
	return len(incomplete) == 0, closed
}
