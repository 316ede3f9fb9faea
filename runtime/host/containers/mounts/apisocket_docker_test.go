package mounts

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/go-logr/logr/testr"

	"warren.io/warren/runtime/host/machine/daemon"
)

// TestMain also runs as the keeper, which is this test program.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != DockerKeeperName {
		os.Exit(m.Run())
	}
	self, err := daemon.Attach()
	if err != nil || KeepDockerSocket(self, os.Args[2:]) != nil {
		os.Exit(1)
	}
}

// openDocker returns a socket that has a keeper, and changes into the directory of what a task would mount.
func openDocker(t *testing.T) (DockerSocket, net.Listener) {
	d := DockerSocket{RunDir: t.TempDir(), Files: t.TempDir(), Log: testr.New(t)}
	l, err := d.Open(t.Context(), "id", func(source string) error { t.Chdir(filepath.Dir(source)); return nil })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		err := d.Remove(context.Background())
		if left, _ := filepath.Glob(d.RunDir + "/*/*"); err != nil || len(left) > 0 {
			t.Errorf("the keeper leaves %q: %v", left, err)
		}
	})
	return d, l
}

// ask sends a request on a new connection, and returns a function that waits for the status of its answer.
func ask(t *testing.T, path string) (status func() string) {
	conn, err := net.Dial("unix", "docker.sock")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: docker\r\n\r\n", path)
	return func() string {
		answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return "cut"
		}
		return fmt.Sprint(answer.StatusCode)
	}
}

// manager answers each connection with the next status, or cuts it for 0. The last one stays. Its answers are streams
// that have nothing but their header yet.
func manager(statuses ...int) func(context.Context, net.Conn) {
	var count atomic.Int64
	return func(_ context.Context, conn net.Conn) {
		status := statuses[min(int(count.Add(1)), len(statuses))-1]
		if _, err := http.ReadRequest(bufio.NewReader(conn)); err == nil && status != 0 {
			fmt.Fprintf(conn, "HTTP/1.1 %d X\r\nTransfer-Encoding: chunked\r\n\r\n", status)
			io.Copy(io.Discard, conn)
		}
	}
}

func TestDockerRequestWaitsForTheNextWarren(t *testing.T) {
	d, l := openDocker(t)
	l.Close()
	status := ask(t, "/containers/json")
	l, err := d.Open(t.Context(), "id", func(string) error { t.Error("the socket is replaced"); return nil })
	if err != nil {
		t.Fatal(err)
	}
	ServeDocker(t.Context(), l, manager(0, 503, 200))
	if got := status(); got != "200" {
		t.Errorf("the list gets %s", got)
	}
}

func TestDockerRequestGetsLastingFailures(t *testing.T) {
	_, l := openDocker(t)
	ServeDocker(t.Context(), l, manager(403, 503))
	if list, logs := ask(t, "/containers/json")(), ask(t, "/containers/web/logs")(); list != "403" || logs != "503" {
		t.Errorf("a refused list gets %s, and the log on a node that is down %s", list, logs)
	}
}

func TestKeeperEndsWhenAnEarlierReleaseTakesOver(t *testing.T) {
	d, l := openDocker(t)
	l.Close()
	status := ask(t, "/events")
	l, err := listen(filepath.Split(d.path()))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if got := status(); got != "cut" {
		t.Errorf("the waiting request gets %s", got)
	}
}

func TestDockerSocketTakesManyStreams(t *testing.T) {
	_, l := openDocker(t)
	ServeDocker(t.Context(), l, manager(200))
	for range 256 {
		if got := ask(t, "/events")(); got != "200" {
			t.Fatalf("a stream gets %s", got)
		}
	}
}
