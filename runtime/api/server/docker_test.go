package server

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// NewDockerAPI is set in dockerapi_test.go.
var NewDockerAPI func(DockerCluster) DockerAPI

func openDocker(t *testing.T, s *client.Store, path string) *http.Response {
	t.Helper()
	dial := func(context.Context, string, string) (net.Conn, error) { return s.DialDocker(t.Context()) }
	answer, err := (&http.Client{Transport: &http.Transport{DialContext: dial}, Timeout: soon}).Get("http://docker" + path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { answer.Body.Close() })
	return answer
}

// runWeb puts the task of a project's service on a node.
func runWeb(t *testing.T, c *cluster, project string) {
	task := aTask(project+"-web-1-1", "")
	task.Spec.Service, task.Spec.Slot, task.Spec.Node = project+"-web", 1, "w1"
	task.Status.Phase, task.Status.PID = v1.TaskRunning, 7
	commit(t, c.store, put(task))
}

func TestDockerSocketOfALimitedViewer(t *testing.T) {
	c, sam := withTwoProjects(t, v1.RoleProjectViewer, nil)
	events := openDocker(t, sam.Store, "/events")
	runWeb(t, c, "blog")
	runWeb(t, c, "shop")
	for path, want := range map[string]int{
		"/containers/json?all=1": 200, "/containers/shop-web-1/json": 200, "/containers/shop-web-1/logs?stderr=1": 200,
		"/containers/blog-web-1/json": 404, "/containers/blog-web-1-1/json": 404, "/containers/blog-web-1/stats": 404,
		"/containers/blog-web-1/logs?stderr=1": 404,
	} {
		answer := openDocker(t, sam.Store, path)
		text, _ := io.ReadAll(answer.Body)
		isOwn := strings.Contains(string(text), "shop-web-1") && !strings.Contains(string(text), "blog")
		if answer.StatusCode != want || want == http.StatusOK && !isOwn {
			t.Errorf("%s = %d %.300s, want %d and nothing of others", path, answer.StatusCode, text, want)
		}
	}
	logs := openDocker(t, sam.Store, "/containers/shop-web-1/logs?stderr=1&follow=1")
	streams := map[string]*bufio.Reader{"events": bufio.NewReader(events.Body), "logs": bufio.NewReader(logs.Body)}
	for _, stream := range streams {
		stream.Peek(1) // the answer's header comes before its first line
	}
	commit(t, c.store, store.Op{Verb: store.Delete, Key: meta.Key{Kind: v1.UserKind.Name, Name: "sam"}, Guard: store.Any})
	for name, stream := range streams {
		text, err := io.ReadAll(stream)
		if !errors.Is(err, io.ErrUnexpectedEOF) || !strings.Contains(string(text), "shop-web-1") || strings.Contains(string(text), "blog") {
			t.Errorf("%s of a user who is removed: %s, %v", name, text, err)
		}
	}
	if _, err := sam.DialDocker(t.Context()); err == nil {
		t.Error("a removed user can connect")
	}
}

func TestDockerSocketOfATechnician(t *testing.T) {
	c, _ := withTwoProjects(t, v1.RoleProjectViewer, nil)
	task := aTask("shop-web-1-1", "")
	task.Spec.Service, task.Spec.Slot, task.Spec.Args = "shop-web", 1, []string{"--password", "s3cr3t"}
	commit(t, c.store, put(task))
	text, _ := io.ReadAll(openDocker(t, c.login(t, v1.RoleTechnician, "tom").Store, "/containers/shop-web-1/json").Body)
	if !strings.Contains(string(text), "/shop-web-1") || strings.Contains(string(text), "s3cr3t") {
		t.Errorf("a technician reads %s", text)
	}
}

// A worker has only its own tasks, which must not pass for those of the cluster.
func TestWorkerServesNoDockerSocket(t *testing.T) {
	f := serve(t, func(c *Config) { c.CheckManager = func() error { return store.ErrForbidden } })
	if _, err := f.dial(t).DialDocker(t.Context()); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("error = %v, want ErrForbidden", err)
	}
}

// Traefik asks for events only after it has listed and inspected all containers.
func TestDockerEventsContinueFromTheList(t *testing.T) {
	c, sam := withTwoProjects(t, v1.RoleProjectViewer, nil)
	conn, err := sam.DialDocker(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	defer time.AfterFunc(soon, func() { conn.Close() }).Stop()
	answers := bufio.NewReader(conn)
	firstLine := func(path string) string {
		io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: docker\r\n\r\n")
		answer, err := http.ReadResponse(answers, nil)
		if err != nil {
			t.Fatal(err)
		}
		line, _ := bufio.NewReader(answer.Body).ReadString('\n')
		return line
	}
	firstLine("/containers/json")
	runWeb(t, c, "blog")
	runWeb(t, c, "shop")
	if event := firstLine("/events"); !strings.Contains(event, "shop-web-1") {
		t.Errorf("the first event is %q", event)
	}
}

// A proxy that is being replaced still serves requests, and would drop the routes of each container that is refused.
func TestStoppedTaskGetsNoAnswerAboutContainers(t *testing.T) {
	c := newCluster(t, nil)
	task := meta.New[v1.Task]("proxy-1-1")
	task.Spec.Node, task.Spec.DockerSocket, task.Metadata.Deleted = "w1", "/docker.sock", time.Unix(1, 0)
	commit(t, c.members.mem, put(task))
	ask := func(path string) <-chan string {
		inside, outside := net.Pipe()
		t.Cleanup(func() { inside.Close() })
		go c.worker.ForwardDockerTask(t.Context(), task.Metadata.Name, outside)
		io.WriteString(inside, "GET "+path+" HTTP/1.1\r\nHost: docker\r\n\r\n")
		status := make(chan string, 1)
		go func() {
			line, _ := bufio.NewReader(inside).ReadString('\n')
			status <- line
		}()
		return status
	}
	inspect, list := ask("/v1.52/containers/abc/json"), ask("/containers/json")
	for range 10 { // time enough for both
		if status := <-ask("/info"); !strings.Contains(status, " 403 ") {
			t.Fatalf("another request gets %q", status)
		}
	}
	if len(inspect)+len(list) > 0 {
		t.Error("the inspect or the list is answered")
	}
}
