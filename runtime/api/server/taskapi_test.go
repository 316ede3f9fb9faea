package server

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/store"
)

// asTask returns the API as a task reaches it through a node.
func asTask(t *testing.T, node *client.Store, task string) *client.Store {
	inside, outside := net.Pipe()
	go func() {
		node.ForwardTask(t.Context(), task, outside)
		outside.Close()
	}()
	s, err := client.Dial("unix:///task", client.Options{Dial: func(context.Context) (net.Conn, error) { return inside, nil }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func TestWorkerForwardsOnlyItsOwnTasks(t *testing.T) {
	c := newCluster(t, nil)
	mem, settings := c.members.mem, meta.New[v1.Cluster](v1.ClusterName)
	settings.Spec.APIAccess = []v1.APIGrant{{Service: "web", Read: []string{"Service"}}}
	rev := commit(t, mem, put(settings), put(aService("web")))
	web, _ := mem.Get(t.Context(), aService("web").Key())
	for _, node := range []string{"w1", "w2"} {
		task := meta.New[v1.Task]("on-" + node)
		task.Metadata.Owner = meta.OwnerOf(web)
		task.Spec.Service, task.Spec.Node, task.Spec.APISocket = "web", node, true
		commit(t, mem, put(task))
	}

	own := asTask(t, c.worker, "on-w1")
	watch := own.Watch(t.Context(), rev-1)
	if b := <-watch; len(b.Changes) != 1 || b.Changes[0].Key != web.Key() {
		t.Fatalf("its own task sees %+v, want only the service", b)
	}
	if _, err := asTask(t, c.worker, "on-w2").Get(t.Context(), web.Key()); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("the task of another node: %v", err)
	}
	if _, err := asTask(t, own, "on-w1").Get(t.Context(), web.Key()); err == nil {
		t.Error("a task can forward like a node")
	}

	commit(t, mem, store.Op{Verb: store.Delete, Key: meta.Key{Kind: "Node", Name: "w1"}, Guard: store.Any})
	for range watch { // ends with the worker's connection
	}
	if _, err := asTask(t, c.worker, "on-w1").Get(t.Context(), web.Key()); err == nil {
		t.Error("the task of a removed node still has access")
	}
}

func TestWorkerHasDockerSocketOnlyForItsOwnTasks(t *testing.T) {
	c := newCluster(t, nil)
	mem, settings := c.members.mem, meta.New[v1.Cluster](v1.ClusterName)
	settings.Spec.DockerAccess = []v1.DockerGrant{{Service: "web"}}
	commit(t, mem, put(settings), put(aService("web")))
	web, _ := mem.Get(t.Context(), aService("web").Key())
	list := func(conn net.Conn) string {
		defer conn.Close()
		io.WriteString(conn, "GET /containers/json HTTP/1.1\r\nHost: docker\r\n\r\n")
		status, _ := bufio.NewReader(conn).ReadString('\n')
		return status
	}
	for node, want := range map[string]string{"w1": " 200 ", "w2": " 403 "} {
		task := meta.New[v1.Task]("on-" + node)
		task.Metadata.Owner = meta.OwnerOf(web)
		task.Spec.Service, task.Spec.Node, task.Spec.DockerSocket = "web", node, "/docker.sock"
		commit(t, mem, put(task))
		inside, outside := net.Pipe()
		go func() {
			c.worker.ForwardDockerTask(t.Context(), task.Metadata.Name, outside)
			outside.Close()
		}()
		if got := list(inside); !strings.Contains(got, want) {
			t.Errorf("the task on %s gets %q, want%s", node, got, want)
		}
	}
	if conn, err := c.worker.DialDocker(t.Context()); err == nil && list(conn) != "" {
		t.Error("the worker itself gets an answer")
	}
}
