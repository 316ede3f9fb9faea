package debug

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/explain/why"
	"warren.io/warren/runtime/policy/health"
)

// If why showed log lines in another form, they would end up in bundles that are made without --logs.
func TestLogLinesOfWhyAreRecognized(t *testing.T) {
	node := meta.New[v1.Node]("n1")
	node.Status.State = v1.NodeReady
	task := meta.New[v1.Task]("web-1-1")
	task.Spec.Node = "n1"
	task.Status = v1.TaskStatus{Phase: v1.TaskRunning, Failures: 1, ExitCode: new(1), Message: "exited with code 1"}
	answer, _ := why.Explain(health.Input{
		Snapshot:     control.NewSnapshot(v1.Kinds, []meta.Object{node, task}, 1),
		LastLogLines: func(string) []string { return []string{"hunter2"} },
	}, task.Key())

	hasLog := func(lines []string) bool { return strings.Contains(strings.Join(lines, "\n"), "hunter2") }
	if !hasLog(answer.Lines()) {
		t.Fatalf("answer = %q, want the log line in it", answer.Lines())
	}
	if kept := slices.DeleteFunc(answer.Lines(), taskOutput().MatchString); hasLog(kept) {
		t.Errorf("the log line is kept: %q", kept)
	}
}
