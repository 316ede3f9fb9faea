package site

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

// MaxQueries is the number of objects on a page that the cluster is asked about.
const MaxQueries = 8

const (
	// answerAge is how long an answer of the cluster is shown before it is asked again, for the ages in it.
	answerAge = 30 * time.Second
	// restFactor limits the leader's work: after an answer, the next query waits this many times as long as that one took.
	restFactor = 10
)

// answer is what the cluster has said about an object.
type answer struct {
	lines []string
	// about is the local answer, without ages, for which lines were requested, and wanted the one that is being asked about.
	about, wanted string
	asked         time.Time
	pending       bool
}

var agePattern = meta.Pattern(`\b\d+[smhd]\b`)

func withoutAges(text string) string { return agePattern().ReplaceAllString(text, "") }

// Explain returns the answer of why from the snapshot alone, at no cost to the cluster.
func Explain(in health.Input, key meta.Key) why.Answer {
	a, _ := why.Explain(in, key)
	o, _ := in.Snapshot.Get(key)
	if svc, ok := o.(*v1.Service); ok && svc.Status.Rollout != nil && svc.Status.Rollout.Phase == v1.RolledBack {
		a.More = nil // they compare Secrets and Configs, which the snapshot may lack
	}
	return a
}

// Why is Explain, with what only the leader knows as soon as it has answered: the reasons of its controllers, and who changed what.
func (s *Site) Why(in health.Input, key meta.Key) why.Answer {
	local := Explain(in, key)
	if in.Stale { // an earlier answer of the cluster is outdated, too
		return local
	}
	about := withoutAges(strings.Join(local.Lines(), "\n"))
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.answers[key]
	if a == nil {
		maps.DeleteFunc(s.answers, func(_ meta.Key, a *answer) bool { return !a.pending && time.Since(a.asked) > 2*answerAge })
		a = &answer{}
		s.answers[key] = a
	}
	if s.session != nil && !a.pending && (a.about != about || time.Since(a.asked) > answerAge) {
		select {
		case s.session.queries <- key:
			a.pending = true
		default:
		}
	}
	if a.wanted = about; a.about != about || len(a.lines) == 0 {
		return local
	}
	return merge(a.lines, local)
}

// merge parses the lines of the cluster. Where the local answer has the same line, it takes that, whose ages are current.
func merge(lines []string, local why.Answer) why.Answer {
	own := append([]string{local.Cause}, local.More...)
	current := func(line string) string {
		if i := slices.IndexFunc(own, func(l string) bool { return withoutAges(l) == withoutAges(line) }); i >= 0 {
			return own[i]
		}
		return line
	}
	out := why.Answer{Cause: current(lines[0])}
	for _, line := range lines[1:] {
		if command, ok := strings.CutPrefix(line, "try: "); ok {
			out.Try = append(out.Try, command)
		} else {
			out.More = append(out.More, current(strings.TrimPrefix(line, "  ")))
		}
	}
	return out
}

// ask answers the queries of a session one at a time. Each makes the leader read its whole store.
func (s *Site) ask(x *session) {
	for {
		var key meta.Key
		select {
		case key = <-x.queries:
		case <-x.ctx.Done():
			return
		}
		s.mu.Lock()
		a, about := s.answers[key], ""
		if a != nil {
			about = a.wanted
		}
		s.mu.Unlock()
		if a == nil {
			continue
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(x.ctx, probeTimeout)
		lines, _ := x.store.Why(ctx, key) // without them the local answer stays
		cancel()
		s.update(x.ctx, func() { a.lines, a.about, a.asked, a.pending = lines, about, time.Now(), false })
		_ = ctl.Sleep(x.ctx, restFactor*time.Since(began))
	}
}
