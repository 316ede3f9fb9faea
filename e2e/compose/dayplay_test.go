//go:build e2e

package compose

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"warren.io/warren/e2e/compose/internal/day"
	"warren.io/warren/e2e/harness"
)

// comparison is one day under both engines. The user works in the directory of Warren's side.
type comparison struct {
	harness.Waiter
	docker, warren *side
	delivered      map[string]string // the user's files as the tasks have last got them
	story          strings.Builder   // the steps so far, for a failure
}

func play(t *testing.T, d day.Day, docker, warren *engine) {
	name := d.Project.Name
	c := &comparison{Waiter: harness.Waiter{T: t}, docker: newSide(t, docker, name), warren: newSide(t, warren, name), delivered: d.Files()}
	defer c.end()
	for file, text := range d.Files() {
		write(t, filepath.Join(c.docker.dir, file), text)
		write(t, filepath.Join(c.warren.dir, file), text)
	}
	c.writeProject(d.Project)
	for i, step := range d.Steps {
		fmt.Fprintf(&c.story, "%d. %s\n", i+1, step)
		c.docker.earlier, c.warren.earlier = len(docker.actors.of(name)), len(warren.actors.of(name))
		c.take(step)
		c.compare()
	}
}

// compare waits until Docker has come to rest, and then until Warren is like it.
func (c *comparison) compare() {
	c.AwaitSeeing("Docker comes to rest", c.docker.isAtRest)
	want := c.docker.observe()
	c.AwaitSeeing("Warren is like Docker", func() (string, bool) {
		found := c.differences(want, c.warren.observe())
		return strings.Join(found, "\n"), len(found) == 0
	})
}

// end tells the story of a failed day, and makes room for the next ones.
func (c *comparison) end() {
	if c.T.Failed() {
		state := c.warren.Try("ps", "--project", c.warren.project).Text() + c.warren.Try("events", "--project", c.warren.project).Text()
		c.T.Logf("the day until then:\n%s\n%s", &c.story, state)
	}
	c.onBoth(func(s *side) harness.Result { return s.runCompose("--profile", "*", "down", "-v", "--remove-orphans") })
}

func (c *comparison) onBoth(do func(*side) harness.Result) (docker, warren harness.Result) {
	var both sync.WaitGroup
	both.Go(func() { docker = do(c.docker) })
	both.Go(func() { warren = do(c.warren) })
	both.Wait()
	return docker, warren
}

func (c *comparison) writeProject(p day.Project) {
	for _, s := range []*side{c.docker, c.warren} {
		write(c.T, filepath.Join(s.dir, day.ComposeFile), p.YAML(s.actors.address))
	}
	c.tell(p.YAML(c.warren.actors.address))
}

func (c *comparison) tell(text string) {
	for line := range strings.Lines(text) {
		c.story.WriteString("     " + line)
	}
}

func (c *comparison) take(step day.Step) {
	switch step.Kind {
	case day.EditProject:
		c.writeProject(step.Project)
	case day.EditFile, day.RemoveFile, day.EditCode:
		c.setFile(c.warren, step.File, step.Text)
	case day.Write, day.Remove, day.Exit, day.Crash:
		docker, warren := c.docker.order(step.Services[0], step.Orders[0]), c.warren.order(step.Services[0], step.Orders[0])
		if docker != warren {
			c.T.Fatalf("the outcome is %q under Docker, and %q under Warren", docker, warren)
		}
	default:
		c.command(step)
	}
}

func (c *comparison) command(step day.Step) {
	if c.hasNothingToStart(step) {
		c.warren.runCompose(step.Args()...).Want(1, "not found")
		return
	}
	steps := map[*side]day.Step{c.docker: step, c.warren: step}
	if step.Kind == day.Up || step.Kind == day.Run {
		resolved := step
		resolved.Flags = append(c.resolveConflicts(step), step.Flags...)
		steps[c.warren] = resolved
		c.deliverEdits(step)
	}
	c.labelEdits(step.Project)
	docker, warren := c.onBoth(func(s *side) harness.Result { return s.runCompose(steps[s].Args()...) })
	c.tell(buildOutput.ReplaceAllString(warren.Text(), ""))
	code := c.exitCodeAfter(step, docker.Code)
	if warren.Code != code || outputOfActor(docker) != outputOfActor(warren) {
		c.T.Fatalf("the exit code or the program's output differs\n%s\n%s", docker, warren)
	}
}

var buildOutput = regexp.MustCompile(`(?s)building .*Successfully tagged \S+\n`)

// outputOfActor returns what a command has passed on from a program.
func outputOfActor(r harness.Result) (lines [2]string) {
	for i, text := range []string{r.Out, r.Stderr} {
		for line := range strings.Lines(text) {
			if strings.HasPrefix(line, "actor: ") {
				lines[i] += line
			}
		}
	}
	return lines
}

// differences returns those that no rule permits.
func (c *comparison) differences(docker, warren facts) (found []string) {
	both := maps.Clone(docker)
	maps.Copy(both, warren)
	for _, fact := range slices.Sorted(maps.Keys(both)) {
		if docker[fact] != warren[fact] && !isComposeFile(fact, docker[fact], warren[fact]) {
			found = append(found, fmt.Sprintf("%s: %q under Docker, %q under Warren", fact, docker[fact], warren[fact]))
		}
	}
	return found
}

// setFile writes a file in the directory of a side, or removes it if the text is empty.
func (c *comparison) setFile(s *side, file, text string) {
	if path := filepath.Join(s.dir, file); text == "" {
		harness.Must(c.T, os.RemoveAll(path))
	} else {
		write(c.T, path, text)
	}
}
