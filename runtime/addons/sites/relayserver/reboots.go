package relayserver

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/policy/batches"
	"warren.io/warren/runtime/store/durable"
)

const (
	rebootsFile = "reboots.json"
	// rebootsPause lets changes add up, since each step reads all summaries.
	rebootsPause = time.Second
	// rebootsRetry is the wait after the state could not be saved.
	rebootsRetry = 10 * time.Second
)

// reboots keeps the turns of the sites. A change counts once it is on disk, and readers never wait for the disk.
type reboots struct {
	writing sync.Mutex
	state   atomic.Pointer[batches.State]
}

// loadReboots takes a damaged file for a stop, since it may have had one.
func (s *Server) loadReboots() {
	state := new(batches.State)
	if err := readJSON(filepath.Join(s.config.Dir, rebootsFile), state); err != nil {
		s.config.Log.Error(err, "reboots are stopped until an administrator resumes them")
		state = &batches.State{Stop: batches.Stop{Since: time.Now().UTC()}}
	}
	s.reboots.state.Store(state)
}

// RebootStop returns the stop of all reboots, which is zero if there is none.
func (s *Server) RebootStop() batches.Stop { return s.reboots.state.Load().Stop }

func (s *Server) updateReboots(change func(*batches.State) *batches.State) error {
	s.reboots.writing.Lock()
	defer s.reboots.writing.Unlock()
	was := s.reboots.state.Load()
	next := change(was)
	if reflect.DeepEqual(was, next) {
		return nil
	}
	data, _ := json.Marshal(next) // it has only plain values
	if err := durable.Write(filepath.Join(s.config.Dir, rebootsFile), data); err != nil {
		return fmt.Errorf("the relay cannot save the state of reboots: %w", err)
	}
	if next.Stop.IsInForce() && !reflect.DeepEqual(next.Stop, was.Stop) {
		s.config.Log.Info("reboots are stopped", "cause", next.Stop.Cause())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reboots.state.Store(next)
	s.changed.Broadcast()
	return nil
}

// giveTurns works until ctx ends. It has no timer unless a site has a turn.
func (s *Server) giveTurns(ctx context.Context) {
	scheduler := batches.Scheduler{Timeout: cmp.Or(s.config.RebootTimeout, batches.DefaultTimeout)}
	for delay.Sleep(ctx, rebootsPause) {
		changed := s.Changed()
		sites := map[string]batches.Sighting{}
		for _, site := range s.Sites() {
			sites[site.Name] = fleet.SightingOf(site)
		}
		var again time.Duration
		err := s.updateReboots(func(was *batches.State) (next *batches.State) {
			next, again = scheduler.Step(was, sites, time.Now())
			return next
		})
		if err != nil {
			s.config.Log.Error(err, "no further site gets a turn to reboot; retrying")
			again = rebootsRetry
		}
		s.answerRequests(sites)
		var timer <-chan time.Time
		if again > 0 {
			timer = time.After(again)
		}
		select {
		case <-changed:
		case <-timer:
		case <-ctx.Done():
		}
	}
}

// answerRequests tells each manager with a quorum, since any of them may fail to store the answer.
// A site that does not ask hears only that a stop has begun or ended.
func (s *Server) answerRequests(sites map[string]batches.Sighting) {
	state := s.reboots.state.Load()
	for name, sighting := range sites {
		r := sighting.Request
		answer := state.Answer(name, r)
		if r.Phase != batches.Asking && r.Stop == answer.Stop {
			continue
		}
		site, links, _ := s.site(name) // one that is gone has no links
		for i, l := range links {
			if info := site.Links[i]; info.Quorum && !info.Twin {
				l.reboot.send(l, answer)
			}
		}
	}
}

// rebootAnswer is the last answer for a link.
type rebootAnswer struct {
	sending sync.Mutex
	latest  atomic.Pointer[batches.Answer]
}

// send repeats a new answer in the background while the manager cannot commit it. The next link gets it again.
func (a *rebootAnswer) send(l *link, answer batches.Answer) {
	if was := a.latest.Swap(&answer); was != nil && *was == answer {
		return
	}
	go func() {
		a.sending.Lock()
		defer a.sending.Unlock()
		for failures := 1; a.post(l) == http.StatusServiceUnavailable; failures++ {
			delay.Sleep(context.Background(), delay.Backoff(failures, time.Second, time.Minute))
		}
	}()
}

// post returns the status, or 0 if the link has ended.
func (a *rebootAnswer) post(l *link) int {
	status, _ := l.post(relay.RebootPath, a.latest.Load())
	return status
}

// rebootTurn returns Site.RebootTurn.
func (s *Server) rebootTurn(site string) batches.Verdict {
	state := s.reboots.state.Load()
	_, hasTurn := state.Turns[site]
	switch {
	case slices.Contains(state.Stop.Sites, site):
		return batches.Lost
	case state.Stop.IsInForce():
		return batches.Stopped
	case hasTurn:
		return batches.Go
	}
	return ""
}

func (s *Server) getReboots(c call) error {
	if c.user.Limited {
		return relay.Errorf(relay.Forbidden, "%s is a limited user; warrenctl site ls shows the reboots of your sites", c.user.Name)
	}
	return c.reply(relay.Reboots{Stop: s.RebootStop()})
}

func (s *Server) resumeReboots(c call) error {
	var stop batches.Stop
	err := s.updateReboots(func(was *batches.State) *batches.State {
		stop = was.Stop
		if !stop.IsInForce() {
			return was
		}
		return was.Resumed(time.Now())
	})
	if err != nil {
		return err
	}
	if stop.IsInForce() {
		s.config.Log.Info("reboots resumed", "by", c.user.Name)
	}
	return c.reply(relay.Reboots{Stop: stop})
}
