package tasks

import (
	"context"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// onlyPorts are tasks that can be dialed and nothing else.
type onlyPorts struct{ host.TaskExec }

func (onlyPorts) DialTask(ctx context.Context, task string, port int) (net.Conn, error) {
	return ctltest.EchoPort{}.DialTask(ctx, task, port)
}

// serve returns a connection to a server that has these objects. Both end with the test.
func serve(t *testing.T, objects ...meta.Object) *client.Store {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := server.New(server.Config{Store: store.Admit(memstore.New(objects...), v1.Kinds, time.Now), Kinds: v1.Kinds, Log: logr.Discard(),
		Hosts: fake.API{TaskExec: onlyPorts{}}})
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	conn, err := client.Dial(l.Addr().String(), client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = conn.Close()
		if err := s.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		<-served
	})
	return conn
}

// TestForward: a connection comes through and ends on both sides, a refused one is told of and cut, and at the end nothing
// listens any more.
func TestForward(t *testing.T) {
	task := meta.New[v1.Task]("web-1-1")
	task.Spec.Service = "web"
	conn := serve(t, task)
	var out, errs ctltest.Text
	ctx, cancel := context.WithCancel(t.Context())
	f := &portForwarder{p: &ctl.Program{Out: &out, Err: &errs}, s: conn, target: "web-1-1"}
	ended := make(chan error, 1)
	go func() { ended <- f.run(ctx, []portPair{{0, 80}, {0, 81}}) }()
	if !out.Await("port 81\n") {
		t.Fatalf("printed only %q and %q", &out, &errs)
	}
	var places []string
	for line := range strings.Lines(out.String()) {
		place, _, _ := strings.Cut(line, " -> ")
		places = append(places, place)
	}
	say := func(place string) (string, error) {
		c, err := net.Dial("tcp", place)
		if err != nil {
			return "", err
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(ctltest.Soon))
		if _, err := c.Write([]byte("hello")); err != nil { // a reset is reported only once
			return "", err
		}
		answer, err := io.ReadAll(c)
		return string(answer), err
	}
	if got, err := say(places[0]); got != "hello" || err != nil {
		t.Errorf("%q %v", got, err)
	}
	if got, err := say(places[1]); got != "" || err == nil {
		t.Errorf("a port where nobody listens: %q %v", got, err)
	}
	if !errs.Await("port-forward: connect to web-1-1 port 81: connection refused\n") {
		t.Fatalf("printed only %q and %q", &out, &errs)
	}
	cancel()
	if err := <-ended; err != context.Canceled {
		t.Errorf("ended with %v", err)
	}
	if _, err := say(places[0]); err == nil {
		t.Error("somebody listens still")
	}
}

// Who knows the port of the service need not know where its tasks listen.
func TestForwardToTheServicesPort(t *testing.T) {
	web := ctltest.Service("web", 1, 1, 1, 1)
	web.Spec.Ports = []v1.ServicePort{{Port: 80, TargetPort: 8080}, {Port: 9090, TargetPort: 80}, {Port: 443}, {Port: 81, TargetPort: 8081}}
	conn := serve(t, web, ctltest.Task("web-1-1", "web", true))
	pairs := []portPair{{1, 80}, {2, 81}, {3, 443}, {4, 9090}, {5, 7}}
	resolveTargetPorts(t.Context(), conn, "web-1-1", pairs)
	if want := []portPair{{1, 80}, {2, 8081}, {3, 443}, {4, 80}, {5, 7}}; !slices.Equal(pairs, want) {
		t.Errorf("got %v, want %v", pairs, want)
	}
}
