//go:build e2e

package node

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// TestTour types the commands of the README's tour while the script of `make run` runs, and compares what they print with the README.
func TestTour(t *testing.T) {
	t.Parallel()
	steps := tourSteps(t)
	d := startDemo(t)
	pid := d.awaitOutput(`kill -9 (\d+)`)[1]
	page := d.awaitOutput(`(http://127\.0\.0\.1:\d+)/#token=(\w+)`)
	d.follow("curl -sN -H 'Authorization: Bearer "+page[2]+"' '"+page[1]+"/-/page?url=/' | grep -m1 -o /local/services/hello | head -1", "/local/services/hello")
	for _, step := range steps {
		d.follow(strings.ReplaceAll(step.command, "PID", pid), step.output)
	}
	d.awaitOutput(`(?s)The node was killed.*\nhello-`)
	d.stop()
}

// tourStep is a command and the output that the README shows for it.
type tourStep struct{ command, output string }

func tourSteps(t *testing.T) []tourStep {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(readme), "\n## A tour in five minutes\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var steps []tourStep
	for _, block := range regexp.MustCompile("(?s)```(\\w*)(\n.*?)\n```").FindAllStringSubmatch(section, -1) {
		if block[1] != "console" || !strings.HasPrefix(block[2], "\n$ ") {
			t.Fatalf("the tour has a block that is not a console session:\n%s", block[0])
		}
		for _, step := range strings.Split(block[2], "\n$ ")[1:] {
			command, output, _ := strings.Cut(step, "\n")
			steps = append(steps, tourStep{command, output})
		}
	}
	if len(steps) == 0 {
		t.Fatal("the README has no tour")
	}
	return steps
}

// demo is hack/run on a host of the testbed, in a directory that looks like a clone after a build.
type demo struct {
	*harness.Node
	dir, outputFile string
}

func startDemo(t *testing.T) *demo {
	d := &demo{Node: harness.New(t).Add("vm"), dir: t.TempDir(), outputFile: filepath.Join(t.TempDir(), "output")}
	d.Env = []string{"DATA=" + d.DataDir, "RUN=" + d.RunDir, "HOME=" + t.TempDir(), "no_proxy=localhost"}
	d.LogFile = filepath.Join(d.DataDir, "warren.log")
	out, err := os.Create(d.outputFile)
	if err := errors.Join(err,
		os.Mkdir(d.dir+"/hack", 0o755), artifacts.Copy("../../hack/run", d.dir+"/hack/run"),
		os.Mkdir(d.dir+"/.build", 0o755), os.Symlink(artifacts.HelloTar, d.dir+"/.build/hello.tar"),
		os.Symlink(filepath.Dir(artifacts.Warren), d.dir+"/bin"),
		os.CopyFS(d.dir+"/manifests/kiosk", os.DirFS("../../manifests/kiosk")),
	); err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	// The node takes its name from the host, which the README calls vm.
	d.Cmd = d.Program("unshare", "--uts", "sh", "-c", `hostname vm && exec bash "$0"`, d.dir+"/hack/run")
	d.Exited = make(chan error, 1)
	d.Cmd.Stdout, d.Cmd.Stderr = out, out
	if err := d.Cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { d.Exited <- d.Cmd.Wait() }()
	t.Cleanup(func() { t.Logf("make run:\n%s", d.output()) })
	return d
}

// output returns what the script has printed so far.
func (d *demo) output() string {
	data, err := os.ReadFile(d.outputFile)
	if err != nil {
		d.T.Error(err)
	}
	return string(data)
}

// awaitOutput waits until the script has printed a pattern, and returns its submatches.
func (d *demo) awaitOutput(pattern string) (found []string) {
	d.T.Helper()
	re := regexp.MustCompile(pattern)
	d.Await("make run prints "+pattern, func() bool {
		if len(d.Exited) > 0 {
			d.T.Fatalf("make run has ended: %v", <-d.Exited)
		}
		found = re.FindStringSubmatch(d.output())
		return found != nil
	})
	return found
}

// onlyReads matches the commands that the test may repeat. It types faster than a reader, and the cluster needs a moment to follow.
var onlyReads = regexp.MustCompile(`^(curl|bin/warrenctl (get|describe|diff|why)) `)

// follow runs a command in a shell. It compares only the output, as a reader does: some commands of the tour are meant to fail.
func (d *demo) follow(command, want string) {
	d.T.Helper()
	last := ""
	d.Await("$ "+command+"\n"+want, func() bool {
		cmd := d.Program("sh", "-c", command)
		cmd.Dir = d.dir
		out, err := cmd.CombinedOutput()
		if exit := new(exec.ExitError); err != nil && !errors.As(err, &exit) {
			d.T.Fatal(err)
		}
		if got := comparableText(string(out)); got != last {
			d.T.Logf("$ %s\n%s", command, out)
			last = got
		}
		ok := showsOutput(want, string(out))
		if !ok && !onlyReads.MatchString(command) {
			d.T.Fatalf("for %s, the README shows:\n%s", command, want)
		}
		return ok
	})
}

// stop ends the script, which treats SIGTERM like Ctrl-C, and checks that it leaves nothing behind.
func (d *demo) stop() {
	d.T.Helper()
	if log := d.Log(); strings.Contains(log, "panic: ") || strings.Contains(log, "DATA RACE") { // the script is about to delete it
		d.T.Errorf("the node has crashed:\n%s", log)
	}
	if err := d.Cmd.Process.Signal(syscall.SIGTERM); err != nil {
		d.T.Fatal(err)
	}
	select {
	case err := <-d.Exited:
		if err != nil {
			d.T.Errorf("make run: %v", err)
		}
	case <-time.After(harness.Timeout):
		d.T.Fatal("make run does not end")
	}
	d.Await("no process is left", func() bool { left, err := d.Processes(); return err == nil && len(left) == 0 })
	if left, _ := os.ReadDir(d.DataDir); len(left) > 0 {
		d.T.Errorf("the data directory still has %v", left)
	}
}

// varying matches what differs from run to run: addresses, ages, the machine's memory, revisions, and the task that answers a request.
var varying = regexp.MustCompile(`\b(\d+(\.\d+){3}|(\d+m)?\d+m?s|\d+m|[\d.]+[MGT]i of [\d.]+[MGT]i|revision \d+|hello-\d+-\d+ on node)\b`)

// comparableText returns output without what varies, which includes the widths of columns.
func comparableText(output string) string {
	var b strings.Builder
	for line := range strings.Lines(varying.ReplaceAllString(output, "?")) {
		b.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
	}
	return b.String()
}

// showsOutput reports whether the README's text is that output. A line "..." stands for any number of lines.
func showsOutput(shown, output string) bool {
	pattern := strings.ReplaceAll(regexp.QuoteMeta("\n"+comparableText(shown)), "\n"+regexp.QuoteMeta("...")+"\n", "\n(?:.*\n)*")
	return regexp.MustCompile("^" + pattern + "$").MatchString("\n" + comparableText(output))
}

func TestTourComparison(t *testing.T) {
	for _, c := range []struct {
		shown, output string
		want          bool
	}{
		{"a   10.0.1.3   4s", "a 10.0.1.14 1m2s\n", true},
		{"a\n  ...\nd\n...", "a\nb\nc\nd\n", true},
		{"", "", true},
		{"", "kill: no such process\n", false},
		{"a", "a\nb\n", false},
		{"restarts 1\n...", "restarts 10\n", false},
		{"a\n...\nb", "b\na\n", false},
	} {
		if got := showsOutput(c.shown, c.output); got != c.want {
			t.Errorf("%q for %q: got %v", c.shown, c.output, got)
		}
	}
}
