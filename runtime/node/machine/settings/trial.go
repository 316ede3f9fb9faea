package settings

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren.io/warren/runtime/internal/dial"
)

// Upstream is a server through which a node is managed: its managers, its relay or a git repository.
type Upstream struct {
	Name string // unique, and for people
	// Probe makes a new connection with some proxies, and returns nil if the right server answers.
	Probe func(context.Context, dial.ProxyConfig) error
}

const (
	probeTimeout = 20 * time.Second
	maxFallbacks = 3
)

// try decides which route is in force. reached has the upstreams that Wanted has reached in earlier rounds.
func (k *Keeper) try(ctx context.Context, s state, reached map[string]bool) (state, error) {
	wanted, err := k.configOf(s.Wanted)
	if err != nil {
		return s, err
	}
	former := slices.DeleteFunc(append([]route{s.Current}, s.Fallbacks...), func(r route) bool {
		config, _ := k.configOf(r)
		return config == wanted
	})
	accepted := state{Wanted: s.Wanted, Current: s.Wanted}
	if len(former) == 0 {
		return accepted, nil
	}
	upstreams, err := k.Upstreams(ctx)
	if err != nil {
		return s, err
	}

	var missed, found []Upstream
	var causes []error
	for i, err := range probeAll(ctx, upstreams, wanted, reached) {
		if u := upstreams[i]; err != nil {
			missed, causes = append(missed, u), append(causes, err)
		} else {
			found, reached[u.Name] = append(found, u), true
		}
	}
	if len(missed) == 0 {
		return accepted, nil
	}
	if hasNoChoice := s.Undone != "" && len(found) == 0 && len(former) == 1; hasNoChoice {
		return s, nil // which saves the link a handshake
	}
	for at, r := range former {
		i := slices.Index(k.probe(ctx, missed, r), nil)
		if i < 0 {
			continue
		}
		if s.Undone == "" && k.probe(ctx, missed[i:i+1], s.Wanted)[0] == nil { // an outage has ended between the probes
			reached[missed[i].Name] = true
			return k.try(ctx, s, reached)
		}
		s.Current, s.Fallbacks = r, slices.Delete(former, at, at+1)
		s.Undone = cmp.Or(s.Undone, fmt.Sprintf("%s: %v", missed[i].Name, causes[i])) // each new text would be written
		return s, nil
	}

	// No route reaches the missed servers. Their outage neither blames a change, nor clears one that was blamed.
	isFailure := func(err error) bool { return err != nil }
	if s.Undone != "" && !slices.ContainsFunc(k.probe(ctx, found, s.Current), isFailure) {
		return s, nil
	}
	if len(former) > maxFallbacks {
		former = slices.Delete(former, maxFallbacks-1, len(former)-1) // the oldest has once reached all
	}
	accepted.Fallbacks = former
	return accepted, nil
}

func (k *Keeper) probe(ctx context.Context, upstreams []Upstream, r route) []error {
	config, _ := k.configOf(r) // as it would be used
	return probeAll(ctx, upstreams, config, nil)
}

// probeAll returns a result for each upstream. Those in skip count as reached.
func probeAll(ctx context.Context, upstreams []Upstream, config dial.ProxyConfig, skip map[string]bool) []error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	results := make([]error, len(upstreams))
	var probes sync.WaitGroup
	for i, u := range upstreams {
		if !skip[u.Name] {
			probes.Go(func() { results[i] = u.Probe(ctx, config) })
		}
	}
	probes.Wait()
	return results
}
