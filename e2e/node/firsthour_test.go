//go:build e2e

package node

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/host"
)

const hello1 = "warren.io/hello:1"

// TestFirstHour runs a service and single containers without any file.
func TestFirstHour(t *testing.T) {
	t.Parallel()
	inside := insideProgram(t)
	w := startNode(t, "--allow-host-path", filepath.Dir(inside))
	if r := w.Run("hunter2", w.Binary("warren"), "secret", "create", "token", "-"); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	firstService(t, w)
	run := []string{"run", "-v", inside + ":/inside:ro", "--entrypoint", "/inside"}
	firstRuns(w, run)
	firstTerminal(w, run)
	interruptedRuns(w, run)
}

// greets checks that the tasks of web have a greeting now, and waits until the published port leads to one of them.
func greets(w *harness.Node, greeting string) {
	w.T.Helper()
	for _, t := range w.CurrentTasks("web") {
		if t.Status.Ready && !slices.Contains(t.Spec.Env, v1.EnvVar{Name: "GREETING", Value: greeting}) {
			w.T.Fatalf("%s serves with %v, want %s", t.Metadata.Name, t.Spec.Env, greeting)
		}
	}
	w.Await("it answers "+greeting, func() bool {
		a := w.Visit("http://127.0.0.1:8080/")
		return a.Err == nil && a.Code == http.StatusOK && strings.Contains(a.Body, "GREETING="+greeting)
	})
}

func firstService(t *testing.T, w *harness.Node) {
	w.Warren("service", "create", "web", "--image", hello1, "--replicas", "2", "-p", "8080:8080", "-e", "GREETING=first", "--secret", "token",
		"--mount", "source=data,target=/data,readonly", "--update-monitor", "1s", "--update-parallelism", "0", "--update-failure-action", "rollback").Want(0, "")
	greets(w, "first")
	if got := w.Warren("service", "ps", "web", "--no-headers").Want(0, "").Out; strings.Count(got, " Running ") != 2 {
		w.T.Errorf("service ps: %s", got)
	}
	w.Ctl("image", "tag", hello1, "warren.io/hello:2")
	w.Warren("service", "update", "web", "--image", "warren.io/hello:2", "--env-add", "GREETING=second").Want(0, "")
	greets(w, "second")
	contains(w.T, "history", w.Ctl("rollout", "history", "web"), "spec.image")
	w.Warren("service", "rollback", "web").Want(0, "")
	greets(w, "first")

	digest, archive := w.Service("web").Status.Image.Digest, filepath.Join(w.T.TempDir(), "new.tar")
	if err := tarball.WriteToFile(archive, name.MustParseReference(hello1), helloImage(t, "new", "")); err != nil {
		w.T.Fatal(err)
	}
	w.Ctl("image", "import", archive)
	if w.Warren("service", "update", "web", "--image", hello1).Want(0, ""); w.Service("web").Status.Image.Digest == digest {
		w.T.Error("--image with the same tag has not run its new content")
	}

	before := w.CurrentTasks("web")[0].Metadata.Name
	w.Warren("service", "update", "web", "--force").Want(0, "")
	if slices.ContainsFunc(w.CurrentTasks("web"), func(t v1.Task) bool { return t.Metadata.Name == before }) {
		w.T.Errorf("--force has not replaced %s", before)
	}
	contains(w.T, "a failed update", w.Warren("service", "update", "web", "--entrypoint", "/missing").Want(3, "").Stderr, "/missing")
	greets(w, "first")
	w.Warren("service", "rm", "web").Want(0, "")
	w.Await("its tasks are gone", func() bool { return len(w.Tasks("web")) == 0 })
	w.Ctl("get", "volume/data", "secret/token")
}

func checkNoJobs(w *harness.Node, after string) {
	w.T.Helper()
	if left := w.Ctl("get", "jobs,tasks", "-o", "name"); left != "" {
		w.T.Errorf("left after %s: %s", after, left)
	}
}

func firstRuns(w *harness.Node, run []string) {
	r := w.Try("run", "--rm", hello1, "-lines", "3", "-exit", "5") // with the entry point of the image
	if r.Code != 5 || strings.Count(r.Out, "\n") < 3 {
		w.T.Errorf("first output and exit code: %+v", r)
	}
	data := strings.Repeat("\x00\xff\r\nno newline at the end", 50000)
	r = w.Feed(data, slices.Concat(run, []string{"-i", "--rm", hello1, "cat"})...)
	if r.Code != 0 || r.Out != data || !strings.HasSuffix(r.Stderr, "end of input\n") {
		w.T.Errorf("piped: exit code %d, %d of %d bytes, %q", r.Code, len(r.Out), len(data), r.Stderr)
	}
	if r = w.Try("run", "--rm", "--entrypoint", "/missing", hello1); r.Code != 127 {
		w.T.Errorf("a missing program: %+v", r)
	}
	checkNoJobs(w, "run --rm")

	if r = w.Try(slices.Concat(run, []string{"--name", "kept", "-u", "1000", hello1, "exit", "4"})...); r.Code != 4 {
		w.T.Errorf("without --rm: %+v", r)
	}
	w.Await("the job has the exit code", func() bool {
		code := harness.First[v1.Task](w, "tasks").Status.ExitCode
		return code != nil && *code == 4 && v1.JobResult(new(harness.First[v1.Job](w, "jobs"))).Type == v1.ConditionFailed
	})
	w.Ctl("delete", "job/kept", "--wait")
}

func firstTerminal(w *harness.Node, run []string) {
	master, slave := pty(w.T, 91, 33)
	cmd := w.Program(w.Binary("warrenctl"), slices.Concat(run, []string{"-it", "--rm", hello1, "sizes"})...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.Env = append(os.Environ(), "WARREN_SERVER=unix://"+w.Socket())
	s := harness.Begin(w.T, cmd)
	go io.Copy(s, master)
	_ = slave.Close()
	s.AwaitLine("^size 91x33$")
	resize(w.T, master, 120, 40)
	_ = cmd.Process.Signal(syscall.SIGWINCH)
	s.AwaitLine("^size 120x40$")
	_, _ = master.Write([]byte("q\r"))
	s.AwaitLine("^bye$")
	if code := s.Wait().Code; code != 7 {
		w.T.Errorf("exit code %d, want 7", code)
	}
	checkNoJobs(w, "a terminal")
}

func interruptedRuns(w *harness.Node, run []string) {
	begin := func(args ...string) *harness.Process {
		return w.Begin(slices.Concat(run, []string{"--rm"}, args)...)
	}
	interrupt := func(s *harness.Process, when string) {
		_ = s.Cmd.Process.Signal(syscall.SIGINT)
		if code := s.Wait().Code; code != 130 {
			w.T.Errorf("Ctrl-C %s: exit code %d", when, code)
		}
		checkNoJobs(w, "Ctrl-C "+when)
	}
	s := begin("--constraint", "node.name == none", hello1, "sleep")
	w.Await("the task waits for a node", func() bool { return len(harness.Items[json.RawMessage](w, "tasks")) == 1 })
	if harness.First[v1.Job](w, "jobs").Spec.ActiveDeadlineSeconds == 0 {
		w.T.Error("a job whose client is killed now would wait for ever")
	}
	interrupt(s, "before the start")

	s = begin(hello1, "parent", "wait")
	s.AwaitLine("^child$")
	if harness.First[v1.Job](w, "jobs").Spec.ActiveDeadlineSeconds != 0 {
		w.T.Error("an attached job has a deadline")
	}
	interrupt(s, "while it runs")

	s = begin("--name", "deleted", hello1, "signals")
	s.AwaitLine("^waiting$")
	w.Ctl("delete", "job/deleted")
	if s.AwaitLine("^got terminated$"); s.Wait().Code != 9 {
		w.T.Errorf("a job that was deleted: exit code %d", s.Wait().Code)
	}

	killed, cut := begin("--name", "killed", hello1, "parent", "wait"), begin("--name", "cut", hello1, "parent", "wait")
	killed.AwaitLine("^child$")
	cut.AwaitLine("^child$")
	_ = killed.Cmd.Process.Kill()
	killed.Wait()
	w.Await("the job of a killed client has ended", func() bool {
		return !slices.ContainsFunc(harness.Items[v1.Job](w, "jobs"), func(j v1.Job) bool { return j.Metadata.Name == "killed" && !j.Status.Finished() })
	})
	w.KillWarren()
	if code := cut.Wait().Code; code != 125 {
		w.T.Errorf("without its node: exit code %d", code)
	}
	w.StartAlone()
	w.AwaitReady()
	w.Await("the cluster has cleaned up", func() bool {
		return len(harness.Items[json.RawMessage](w, "jobs"))+len(harness.Items[json.RawMessage](w, "tasks")) == 0
	})
}

func TestExitCodeOfBadCommand(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	for command, want := range map[string]int{"/missing": 127, "missing": 127, "/etc/hosts": 126} {
		if r := w.Try("run", "--rm", "--entrypoint", command, hello1); r.Code != want {
			t.Errorf("%s: %+v, want code %d", command, r, want)
		}
	}
	w.Ctl("run", "-d", "--name", "typo", "--entrypoint", "/missing", hello1)
	w.Await("the job has failed", func() bool { return v1.JobResult(new(harness.First[v1.Job](w, "jobs"))).Type == v1.ConditionFailed })
	if st := harness.First[v1.Task](w, "tasks").Status; st.ExitCode == nil || *st.ExitCode != 127 {
		t.Errorf("status = %+v, want exit code 127", st)
	}
}

// TestNobodyAttaches ends a task whose client was killed before it could attach. Its program never runs.
func TestNobodyAttaches(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Ctl("run", "-d", "--name", "alone", "--entrypoint", host.AttachProgram, hello1, "/hello")
	w.Await("the job has failed", func() bool { return v1.JobResult(new(harness.First[v1.Job](w, "jobs"))).Type == v1.ConditionFailed })
	if got := w.Ctl("logs", harness.First[v1.Task](w, "tasks").Metadata.Name); got != "warren: no client has attached, so the program was not started\n" {
		t.Errorf("log: %q", got)
	}
}

// TestFirstHourOfLastRelease uses the verbs with a manager of the last release.
func TestFirstHourOfLastRelease(t *testing.T) {
	t.Parallel()
	w := harness.New(t).Add("a")
	w.BinDir = harness.LastRelease(t)
	w.StartAlone()
	w.BinDir = "" // for warrenctl
	w.AwaitReady()
	w.Ctl("image", "import", artifacts.HelloTar)
	w.Ctl("service", "create", "web", "--image", hello1, "-p", "8080:8080", "--update-monitor", "1s")
	w.Ctl("service", "update", "web", "--env-add", "GREETING=new")
	greets(w, "new")
	w.Ctl("service", "rollback", "web")
}
