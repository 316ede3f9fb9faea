//go:build e2e

package compose

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/compose/internal/day"
	"warren.io/warren/e2e/harness"
)

// These are the only ways in which Warren may differ from Docker in a day. Each is the beginning of the line of help
// differences that gives its reason.
const (
	editsArriveWithUp   = "An edit of a mounted file arrives with the next `up` or `run`"
	editsReplaceTasks   = "That command replaces the tasks"
	writesStayInCluster = "What tasks write does not come back"
	conflictsStopUp     = "A file that both you and a task have changed"
	emptyingStopsUp     = "So does a directory that has lost most or all of its files"
	failuresShow        = "`up`, `start` and `restart` exit with 3"
	nothingToStartFails = "`start` and `restart` exit with 1"
	stoppedStaysStopped = "`always` and `unless-stopped` are the same"
	endIsNotRecorded    = "The event `die` has the exit code 0"
)

func checkRulesAreListed(t *testing.T) {
	list, err := os.ReadFile(listFile)
	harness.Must(t, err)
	for _, rule := range []string{editsArriveWithUp, editsReplaceTasks, writesStayInCluster, conflictsStopUp, emptyingStopsUp,
		failuresShow, nothingToStartFails, stoppedStaysStopped, endIsNotRecorded} {
		if !strings.Contains(string(list), "\n- "+rule) {
			t.Errorf("no line of %s begins with %q", listFile, rule)
		}
	}
}

// readTree returns the text of each file in the directory of a side. That of a directory is empty.
func (c *comparison) readTree(s *side) map[string]string {
	tree, root := map[string]string{}, os.DirFS(s.dir)
	harness.Must(c.T, fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		var text []byte
		if err == nil && !entry.IsDir() {
			text, err = fs.ReadFile(root, path)
		}
		tree[path] = string(text)
		return err
	}))
	return tree
}

// due returns the edited files that a step is to deliver, with their text.
func (c *comparison) due(step day.Step) map[string]string {
	mine, due := c.readTree(c.warren), map[string]string{}
	for _, file := range slices.Concat(slices.Collect(maps.Keys(mine)), slices.Collect(maps.Keys(c.delivered))) {
		if step.Delivers(file) && file != day.ComposeFile && mine[file] != c.delivered[file] {
			due[file] = mine[file]
		}
	}
	return due
}

// deliverEdits is the rule editsArriveWithUp: Docker's directory gets an edit only now.
func (c *comparison) deliverEdits(step day.Step) {
	for file, text := range c.due(step) {
		c.setFile(c.docker, file, text)
		c.delivered[file] = text
	}
}

// isComposeFile reports whether both see that file. Docker needs an edit of it at once, not by the rule editsArriveWithUp.
func isComposeFile(fact, docker, warren string) bool {
	return strings.HasSuffix(fact, "/"+day.ComposeFile) && docker != "" && warren != ""
}

// hasNothingToStart is the rule nothingToStartFails.
func (c *comparison) hasNothingToStart(step day.Step) bool {
	containers, err := c.docker.socket.containers(step.Project.Name)
	harness.Must(c.T, err)
	exists := func(s day.Service) bool {
		return step.IsFor(s) && slices.ContainsFunc(containers, func(c container) bool { return c.Labels[serviceLabel] == s.Name })
	}
	return (step.Kind == day.Start || step.Kind == day.Restart) && !slices.ContainsFunc(step.Project.Services, exists)
}

// exitCodeAfter is the rule failuresShow. It returns the exit code that Warren owes where Docker has another.
func (c *comparison) exitCodeAfter(step day.Step, docker int) int {
	c.AwaitSeeing("Docker comes to rest", c.docker.isAtRest)
	hasFailed := func(a *actor) bool { return slices.Equal(a.Orders, []string{day.Fails}) }
	if docker == 0 && slices.ContainsFunc(c.docker.actors.of(step.Project.Name)[c.docker.earlier:], hasFailed) {
		return 3
	}
	return docker
}

// labelEdits is the rule editsReplaceTasks: a label that changes with the files makes Docker replace the container, too.
func (c *comparison) labelEdits(p day.Project) {
	mine, override := c.readTree(c.warren), "networks: {default: {name: days, external: true}}\nservices:\n"
	for _, s := range p.Services {
		mounted := maps.Clone(mine)
		maps.DeleteFunc(mounted, func(file, _ string) bool { return !s.Mounted(file) })
		override += fmt.Sprintf("  %s: {labels: {files: '%x'}}\n", s.Name, sha256.Sum256(fmt.Append(nil, mounted)))
	}
	path := c.docker.dir + ".yaml"
	write(c.T, path, override)
	c.docker.files = []string{"-f", day.ComposeFile, "-f", path}
}

// isEmptiedVolume reports whether the user's directory has no entry left, and is a volume under Warren.
func (c *comparison) isEmptiedVolume(dir string) bool {
	entries, err := os.ReadDir(filepath.Join(c.warren.dir, dir))
	volume := c.warren.project + "-dir-" + strings.ReplaceAll(dir, "/", "-")
	return err == nil && len(entries) == 0 && c.warren.Try("get", "volume", volume).Code == 0
}

// resolveConflicts is the rules conflictsStopUp and emptyingStopsUp. It returns the flag with which Warren goes on.
func (c *comparison) resolveConflicts(step day.Step) (flags []string) {
	theirs, conflicts := c.readTree(c.docker), c.due(step) // by writesStayInCluster, only Docker's has what tasks wrote
	maps.DeleteFunc(conflicts, func(file, mine string) bool {
		isUntouched := theirs[file] == c.delivered[file]
		return theirs[file] == mine || isUntouched && !c.isEmptiedVolume(filepath.Dir(file))
	})
	if len(conflicts) == 0 {
		return nil
	}
	for file := range conflicts { // an empty directory has only that way on
		step.KeepsTheirs = step.KeepsTheirs || theirs[file] != c.delivered[file] && c.isEmptiedVolume(filepath.Dir(file))
	}
	refusal := c.warren.runCompose(step.Args()...)
	c.tell(refusal.Text())
	for file, mine := range conflicts {
		if dir := filepath.Dir(file); c.isEmptiedVolume(dir) {
			refusal.Want(1, dir+" is empty")
		} else {
			refusal.Want(1, filepath.Base(file))
		}
		if step.KeepsTheirs {
			c.delivered[file] = mine
		}
	}
	c.compare() // nothing has changed
	way := "overwrite"
	if step.KeepsTheirs {
		way = "keep"
	}
	refusal.Want(1, "--on-conflict "+way)
	c.tell("again, with --on-conflict " + way + "\n")
	return []string{"--on-conflict", way}
}
