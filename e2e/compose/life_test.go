//go:build e2e

package compose

import (
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// The rows of web are in no volume. It ignores its stop signal for longer than the test may take.
const lifeProject = `name: life
services:
  web:
    image: warren.io/hello:1
    command: [-rows, /rows, -stop-slow, 1h]
    stop_grace_period: 1h
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {restart_policy: {condition: any}}
  migrate: {image: warren.io/hello:1, command: [-lines, "1", -exit, "0"]}
  broken: {image: warren.io/hello:1, command: [-lines, "1", -exit, "7"], profiles: [broken]}
  kiosk: {image: warren.io/hello:1, profiles: [kiosk]}
`

// TestLifeOfContainers follows the containers of a project through exits, stops, starts and faults of their machine.
func TestLifeOfContainers(t *testing.T) {
	n, file := harness.New(t).Add("a"), filepath.Join(t.TempDir(), "compose.yaml")
	n.StartManager()
	n.ImportImage(n)
	write(t, file, lifeProject)
	compose := func(args ...string) []string { return append([]string{"compose", "-f", file}, args...) }
	task := func(service string) v1.Task { return harness.Item[v1.Task](n, "tasks", "life-"+service+"-1-1") }
	expectRuns := func(service string, want int) {
		t.Helper()
		if log := n.Ctl(compose("logs", service)...); strings.Count(log, " | ") != want {
			t.Fatalf("%s should have run %d times:\n%s", service, want, log)
		}
	}
	expectRow := func(want string) {
		t.Helper()
		var answer *http.Response
		n.Await("web takes a row", func() bool {
			answer, _ = n.Browser().Post("http://"+task("web").Status.Address+":8080/rows", "", nil)
			return answer != nil
		})
		harness.Must(t, answer.Body.Close())
		if got := n.Visit("http://" + task("web").Status.Address + ":8080/rows").Body; strings.TrimSpace(got) != want {
			t.Fatalf("web has %q rows, want %s", got, want)
		}
	}

	// An attached up shows only what it starts, and ends with it.
	for run := 1; run <= 2; run++ {
		broken := n.Try(compose("up", "broken")...)
		if broken.Code != 3 || strings.Count(broken.Out, " | ") != 1 || !strings.Contains(broken.Text(), "exited with code 7\n") {
			t.Fatalf("run %d of broken: exit code %d\n%s", run, broken.Code, broken.Text())
		}
	}
	if out := n.Ctl(compose("up", "migrate")...); strings.Count(out, " | ") != 1 {
		t.Fatalf("up migrate has printed:\n%s", out)
	}
	n.Ctl(compose("up", "-d", "web", "kiosk")...)
	n.Ctl("apply", "-f", file, "--wait")
	expectRuns("migrate", 2)
	expectRow("1")

	n.Ctl(compose("restart", "-t", "0", "web")...)
	expectRow("2")
	n.Ctl(compose("stop", "-t", "0")...)
	if st := task("web").Status; st.PID != 0 || st.Reason != v1.StopRequested {
		t.Fatalf("after stop, web has %+v", st)
	}

	// Only the kiosk comes back after a power cut, and after a shutdown.
	for _, fault := range []func(){func() {}, func() { n.Warren("stop", "--tasks").Must() }} {
		before := task("kiosk").Status.StartedAt
		fault()
		n.CutPower()
		n.StartAgain()
		n.AwaitTask("life-kiosk", "runs again", func(t v1.Task) bool { return t.Status.Ready && !t.Status.StartedAt.Equal(before) })
	}
	n.KillWarren()
	n.StartAgain()
	n.AwaitReady()
	n.Ctl("apply", "-f", file, "--wait")
	n.AwaitOutput("it is stopped", "why", "service/life-web")
	if st := task("web").Status; st.Phase != v1.TaskFailed || st.Restarts != 1 {
		t.Fatalf("web has not stayed stopped: %+v", st)
	}
	expectRuns("broken", 2)

	n.Ctl(compose("start", "web")...)
	expectRuns("migrate", 3)
	expectRow("3")
	if web, migrate := task("web").Status, task("migrate").Status; web.StartedAt.Before(migrate.FinishedAt) {
		t.Errorf("web has started at %s, and its migration has ended at %s", web.StartedAt, migrate.FinishedAt)
	}
	slow := n.Begin(compose("stop", "web")...)
	n.AwaitTask("life-web", "is being stopped", func(t v1.Task) bool { return t.Status.Reason == v1.ReasonStopping })
	n.Ctl(compose("stop", "-t", "0", "web", "kiosk")...)
	slow.Wait().Must()

	up := n.Begin(compose("up", "kiosk")...)
	n.AwaitTask("life-kiosk", "is started by up", func(t v1.Task) bool { return t.Status.Ready })
	up.Stop(syscall.SIGINT)
	if st := task("kiosk").Status; st.Reason != v1.StopRequested {
		t.Errorf("after Ctrl-C, the kiosk has %+v", st)
	}
	n.Ctl("restart", "service/life-kiosk", "--wait")
	if tasks := n.Tasks("life-kiosk"); !slices.ContainsFunc(tasks, func(t v1.Task) bool { return t.Status.Ready }) {
		t.Errorf("restart has left the kiosk stopped: %+v", tasks)
	}
}
