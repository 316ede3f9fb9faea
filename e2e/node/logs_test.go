//go:build e2e

package node

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// lineChecker counts the lines of each task and checks their order by their numbers.
type lineChecker struct {
	next  map[string]int
	wrong []string
}

// take reads "task | line N xxx" and reports whether it was the last line of its task.
func (f *lineChecker) take(line string, last int) bool {
	task, text, _ := strings.Cut(line, " | ")
	n := 0
	if _, err := fmt.Sscanf(text, "line %d ", &n); err != nil {
		return false // hello prints it when it serves
	}
	task = strings.TrimSpace(task)
	if n != f.next[task]+1 && len(f.wrong) < 10 {
		f.wrong = append(f.wrong, fmt.Sprintf("%s: line %d after %d", task, n, f.next[task]))
	}
	f.next[task] = n
	return n == last
}

// TestFloodOfLogs lets 20 tasks write 10,000 lines a second each. A follower gets each line once and in order, across rotations, and so
// does a later reader.
func TestFloodOfLogs(t *testing.T) {
	const tasks, lines, width = 20, 30_000, 370 // 12 MB a task with timestamps: one rotation at 10 MB
	w := startNode(t)
	w.Apply(service("flood", image+fmt.Sprintf("replicas: %d\nargs: [-lines, \"%d\", -rate, \"10000\", -width, \"%d\"]", tasks, lines, width)))
	cmd := w.Program(w.Binary("warrenctl"), "logs", "-f", "service/flood")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var errs strings.Builder
	cmd.Stderr = &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop := time.AfterFunc(2*harness.Timeout, func() { _ = cmd.Process.Kill() })
	defer stop.Stop()
	f, ended := &lineChecker{next: map[string]int{}}, 0
	var begin time.Time
	most := 0
	for in := bufio.NewScanner(out); ended < tasks && in.Scan(); {
		if begin.IsZero() {
			begin = time.Now()
		}
		if f.take(in.Text(), lines) {
			ended++
			most = max(most, residentKiB(cmd.Process.Pid))
		}
	}
	took := time.Since(begin)
	_ = cmd.Process.Signal(syscall.SIGINT)
	_ = cmd.Wait()
	t.Logf("followed %d lines of %d bytes in %v: %.0f lines/s; warrenctl had at most %d KiB of its own memory, the node %d KiB",
		tasks*lines, width, took.Round(time.Millisecond), tasks*lines/took.Seconds(), most, residentKiB(w.Cmd.Process.Pid))
	if ended != tasks || len(f.next) != tasks {
		t.Errorf("%d of %d tasks came to their end", ended, tasks)
	}
	if len(f.wrong) > 0 {
		t.Errorf("lost or out of order: %q", f.wrong)
	}
	if errs.Len() > 0 {
		t.Errorf("the follower said: %s", errs.String())
	}
	if most > 160<<10 {
		t.Errorf("warrenctl took %d KiB", most)
	}
	rotated, _ := filepath.Glob(filepath.Join(w.DataDir, "logs", "flood-*", "1.log"))
	if len(rotated) != tasks {
		t.Errorf("%d of %d logs were rotated", len(rotated), tasks)
	}
	begin = time.Now()
	whole := &lineChecker{next: map[string]int{}}
	for line := range strings.Lines(w.Ctl("logs", "flood-1-1", "flood-2-2")) {
		whole.take(line, lines)
	}
	if len(whole.wrong) > 0 || whole.next["flood-1-1"] != lines || whole.next["flood-2-2"] != lines {
		t.Errorf("read afterwards: %v %q", whole.next, whole.wrong)
	}
	t.Logf("two of them read and merged in %v", time.Since(begin).Round(time.Millisecond))
}

// residentKiB returns the private resident memory of a process in KiB.
func residentKiB(pid int) (kib int) {
	data, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	for line := range strings.Lines(string(data)) {
		_, _ = fmt.Sscanf(line, "RssAnon: %d kB", &kib)
	}
	return kib
}

// TestSlowFollower checks that a stalled reader costs the node no memory, and is told where lines are missing.
func TestSlowFollower(t *testing.T) {
	w := startNode(t)
	w.Apply(service("quick", image+unlimitedLog+"args: [-lines, \"200000\", -rate, \"20000\", -width, \"400\"]")) // 88 MB in 10 s, of which 30 MB are kept
	cmd := w.Program(w.Binary("warrenctl"), "logs", "-f", "service/quick")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	errs, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	before := residentKiB(w.Cmd.Process.Pid)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(out, make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	w.AwaitTask("quick", "has written all", func(task v1.Task) bool {
		return strings.Contains(w.Ctl("logs", task.Metadata.Name, "--tail", "1"), "listening")
	})
	grown, own := residentKiB(w.Cmd.Process.Pid)-before, residentKiB(cmd.Process.Pid)
	t.Logf("while it read nothing the node grew by %d KiB, warrenctl has %d KiB", grown, own)
	if grown > 60<<10 || own > 60<<10 {
		t.Errorf("the node grew by %d KiB, warrenctl has %d KiB", grown, own)
	}
	go func() { _, _ = io.Copy(io.Discard, out) }()
	said := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(errs).ReadString('\n')
		said <- line
	}()
	w.Await("a word of missing lines", func() bool { return len(said) > 0 })
	contains(t, "notice", <-said, "quick-1-1", "fell behind", "lines may be missing")
	_ = cmd.Process.Signal(syscall.SIGINT)
	_ = cmd.Wait()
}

// TestLogsOfAttempts checks --previous, --since, --timestamps and labels on a real task.
func TestLogsOfAttempts(t *testing.T) {
	w := startNode(t)
	w.Apply(service("crash", image+"args: [-lines, \"3\", -exit, \"5\"]\nlabels: {tier: back}\nrestart: {delay: 100ms, maxAttempts: 3, maxDelay: 1h}"))
	three := "line 1\nline 2\nline 3\n"
	task := w.AwaitTask("crash", "has crashed four times", func(t v1.Task) bool { // and is not started again
		return strings.Count(w.Try("logs", t.Metadata.Name).Out, three) == 4
	}).Metadata.Name
	all := w.Ctl("logs", task)
	if got := w.Ctl("logs", task, "--previous"); got != three {
		t.Errorf("previous attempt:\n%s", got)
	}
	if got := w.Ctl("logs", task, "--previous", "--tail", "1"); got != "line 3\n" {
		t.Errorf("end of the previous attempt: %q", got)
	}
	if got := w.Ctl("logs", "-l", "tier=back", "--tail", "1"); got != task+" | line 3\n" {
		t.Errorf("by label: %q", got)
	}
	stamped := w.Ctl("logs", task, "--timestamps")
	lines := strings.Split(strings.TrimSpace(stamped), "\n")
	last, _, _ := strings.Cut(lines[len(lines)-1], " ")
	if at, err := time.Parse(time.RFC3339, last); err != nil || time.Since(at) > harness.Timeout {
		t.Errorf("time of the last line: %q %v", last, err)
	}
	first, _, _ := strings.Cut(lines[0], " ")
	at, err := time.Parse(time.RFC3339Nano, first)
	if err != nil {
		t.Fatal(err)
	}
	if got := w.Ctl("logs", task, "--since", at.Add(-time.Second).Format(time.RFC3339)); got != all {
		t.Errorf("since %v:\n%swant\n%s", at, got, all)
	}
	if got := w.Ctl("logs", task, "--since", "1ns"); got != "" {
		t.Errorf("since now: %q", got)
	}
}

// TestFollowOverKill checks that a follower gets each line once and in order across a kill of the node.
func TestFollowOverKill(t *testing.T) {
	const lines = 60_000
	w := startNode(t)
	w.Apply(service("steady", image+fmt.Sprintf("replicas: 3\nargs: [-lines, \"%d\", -rate, \"6000\"]", lines)))
	cmd := w.Program(w.Binary("warrenctl"), "logs", "-f", "service/steady")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop := time.AfterFunc(2*harness.Timeout, func() { _ = cmd.Process.Kill() })
	defer stop.Stop()
	f, ended, killed := &lineChecker{next: map[string]int{}}, 0, 0
	for in := bufio.NewScanner(out); ended < 3 && in.Scan(); {
		if f.take(in.Text(), lines) {
			ended++
		}
		if n := f.next["steady-1-1"]; n/15_000 > killed && n < lines {
			killed++
			w.KillWarren()
			w.StartAlone()
		}
	}
	_ = cmd.Process.Signal(syscall.SIGINT)
	_ = cmd.Wait()
	w.AwaitReady()
	if ended != 3 || len(f.wrong) > 0 || killed == 0 {
		t.Errorf("%d of 3 came to their end, killed %d times: %q", ended, killed, f.wrong)
	}
}
