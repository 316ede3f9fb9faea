//go:build e2e

package node

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

// TestPrivateValues follows the values of .env into a command, a check and a variable, over a change and a rollback.
func TestPrivateValues(t *testing.T) {
	t.Parallel()
	w, dir := startNode(t), filepath.Join(t.TempDir(), "shop")
	write(t, filepath.Join(dir, "compose.yaml"), `services:
  web:
    image: warren.io/hello:1
    entrypoint: ${PROGRAM}
    command: -exit=${CODE}
    environment: {URL: "db://u:${PW}@db"}
    healthcheck: {test: [CMD, "${PROGRAM}", -ask, "${PORT}"], interval: 200ms, start_period: 1m}
    restart: always
    deploy: {update_config: {monitor: 100ms, failure_action: rollback}}
`)
	apply := func(password, code string) int {
		write(t, filepath.Join(dir, ".env"), "PROGRAM=/hello\nPORT=8080\nPW="+password+"\nCODE="+code+"\n")
		return w.Try("apply", "-f", dir, "--wait").Code
	}
	runsWith := func(password string) v1.Task {
		t.Helper()
		task := w.AwaitTask("shop-web", "runs", ready)
		if env := visit(w, task).Env; !slices.Contains(env, "URL=db://u:"+password+"@db") {
			t.Errorf("the task has %q, want %s", env, password)
		}
		return task
	}
	for _, password := range []string{"hunter2-first", "hunter2-second"} {
		if code := apply(password, "-1"); code != 0 {
			t.Fatalf("apply with %s: exit code %d", password, code)
		}
		runsWith(password)
	}
	if apply("hunter2-third", "1") == 0 {
		t.Error("a program that fails was deployed")
	}
	task := runsWith("hunter2-second")
	w.Ctl("exec", "--user", "70", task.Metadata.Name, "--", "/hello", "-exit=0")
	if shown := w.Ctl("get", "services,tasks,revisions,events", "-o", "yaml"); strings.Contains(shown, "hunter2") {
		t.Errorf("a password is shown:\n%s", shown)
	}
}
