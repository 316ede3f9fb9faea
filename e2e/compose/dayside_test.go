//go:build e2e

package compose

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/compose/internal/day"
	"warren.io/warren/e2e/harness"
)

// side is a day's project under one engine.
type side struct {
	*engine
	t            *testing.T
	project, dir string
	files        []string // the flags that name its Compose files
	events       *eventCounts
	earlier      int // how many actors have started before this step
}

func newSide(t *testing.T, e *engine, project string) *side {
	return &side{engine: e, t: t, project: project, dir: t.TempDir(), events: e.socket.followEvents(t, project)}
}

// run runs a program in the project's directory.
func (s *side) run(command ...string) harness.Result {
	cmd := s.Program(command[0], command[1:]...)
	cmd.Dir = s.dir
	return harness.Run(s.t, cmd)
}

func (s *side) runCompose(args ...string) harness.Result {
	return s.run(slices.Concat(s.compose, s.files, args)...)
}

func (s *side) running() []*actor {
	return slices.DeleteFunc(s.actors.of(s.project), (*actor).hasEnded)
}

// order gives an order to the program of a service, and returns the outcome.
func (s *side) order(service, order string) string {
	for _, a := range s.running() {
		if a.Service == service {
			return a.ask(order).Error
		}
	}
	return "it does not run"
}

// isAtRest reports whether nothing more is going to happen under Docker: it has no container that it is about to start
// or to check, and it agrees with the programs on which of them run.
func (s *side) isAtRest() (string, bool) {
	var programs, containers []string
	for _, a := range s.running() {
		if a.isScript() {
			return a.Service + " is about to end", false
		}
		programs = append(programs, a.Service)
	}
	all, err := s.socket.containers(s.project)
	if err != nil {
		return err.Error(), false
	}
	for _, c := range all {
		isAtRest := slices.Contains([]string{"running", "exited", "created"}, c.State) && !strings.Contains(c.Status, "starting")
		if !isAtRest {
			return fmt.Sprint(c.Names, c.Status), false
		}
		if c.State == "running" {
			containers = append(containers, c.Labels[serviceLabel])
		}
	}
	slices.Sort(programs)
	slices.Sort(containers)
	return fmt.Sprint("programs ", programs, ", containers ", containers),
		slices.Equal(programs, containers) && s.events.isComplete(len(all), len(containers))
}

// observe returns how often each program has started, what runs, the files that it sees, and what the socket says.
func (s *side) observe() facts {
	seen, starts := facts{}, map[string]int{}
	for i, a := range s.actors.of(s.project) {
		starts[fmt.Sprintf("starts of %s with setting %s %s", a.Service, a.Setting, a.Orders)]++
		who, files := a.Service, a.files
		switch {
		case a.isScript() && i >= s.earlier:
			who = fmt.Sprint(a.Service, " ", a.Orders)
			seen["errors of "+who] = strings.Join(a.errors, ", ")
		case a.hasEnded():
			continue
		default:
			look := a.ask(day.Look)
			seen[who+" runs"] += "with setting " + a.Setting + look.Error + ";"
			files = look.Files
		}
		for path, text := range files {
			seen[who+" sees "+path] = text
		}
	}
	for start, count := range starts {
		seen[start] = fmt.Sprint(count)
	}
	s.events.describe(seen)
	if err := s.socket.describe(s.project, seen); err != nil {
		seen["error of the socket of "+s.Name] = err.Error()
	}
	return seen
}
