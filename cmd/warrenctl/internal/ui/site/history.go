package site

import (
	"context"
	"maps"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/explain/usage"
)

// Range is a span of the history of an object, in steps.
type Range struct {
	Of         meta.Key
	UID        int64 // 0 for a node
	Span, Step time.Duration
}

// Past is what the nodes remember of a Range.
type Past struct {
	usage.Series
	// Since is the earliest time that a node knows of, and Gaps say what is missing.
	Since time.Time
	Gaps  []string
}

type fetchedPast struct {
	Past
	asked   time.Time
	pending bool
	version int64
	// empty are the nodes that had nothing. Only a new task changes that, so they are not asked again.
	empty []string
}

const (
	// pastAge is the longest time between two fetches, which the live points bridge.
	pastAge = History / 2
	// pastPause is the shortest, for a service that keeps restarting.
	pastPause = 10 * time.Second
)

// Past returns the history as it was last fetched from some nodes, of which those in current have tasks of the object.
// It fetches it again after a step, or when the caller's version of the object has changed.
func (s *Site) Past(r Range, nodes, current []string, version int64) Past {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.pasts, func(_ Range, p *fetchedPast) bool { return !p.pending && time.Since(p.asked) > History })
	p := s.pasts[r]
	if p == nil {
		p = &fetchedPast{}
		s.pasts[r] = p
	}
	age := time.Since(p.asked)
	isDue := age >= min(r.Step, pastAge) || age >= pastPause && version != p.version
	if x := s.session; x != nil && isDue && !p.pending {
		p.pending, p.asked, p.version = true, time.Now(), version
		p.empty = slices.DeleteFunc(p.empty, func(n string) bool { return slices.Contains(current, n) })
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return slices.Contains(p.empty, n) })
		go func() {
			past, empty := fetchPast(x, r, nodes, current)
			s.update(s.life, func() {
				p.pending = false
				if x.ctx.Err() == nil {
					p.Past, p.empty = past, append(p.empty, empty...)
				} else {
					p.asked = time.Time{}
				}
			})
		}()
	}
	return p.Past
}

func fetchPast(x *session, r Range, nodes, current []string) (p Past, empty []string) {
	ctx, cancel := context.WithTimeout(x.ctx, ctl.NodeTimeout)
	defer cancel()
	request, now := usage.Request(r.Of, r.Span, r.Step), time.Now()
	answers := usage.Ask(ctx, x.store.Host, nodes, request)
	p.Since = now
	for _, a := range answers {
		if a.Err == nil && len(a.GetSeries()) == 0 && !slices.Contains(current, a.Node) {
			empty = append(empty, a.Node)
			continue
		}
		if since := now.Add(-time.Duration(a.GetKnownSeconds()) * time.Second); since.Before(p.Since) {
			p.Since = since
		}
		if gap := a.Gap(r.Span); gap != "" {
			p.Gaps = append(p.Gaps, gap)
		}
	}
	for _, series := range usage.Sum(answers, request, now) {
		if series.UID == r.UID {
			p.Series = series
		}
	}
	return p, empty
}
