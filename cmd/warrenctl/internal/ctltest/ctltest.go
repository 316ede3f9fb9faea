// Package ctltest has the fixtures that the tests of warrenctl and of its verbs share.
package ctltest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Noon is the time at which all scripts take place.
var Noon = time.Date(2026, 11, 1, 12, 0, 0, 0, time.UTC)

// Soon is how long a test waits for what should happen at once.
const Soon = 20 * time.Second

// Text is what a running warrenctl has printed so far.
type Text struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (x *Text) Write(p []byte) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.b.Write(p)
}

// Await waits until a text has been printed, and reports whether that happened soon.
func (x *Text) Await(want string) bool {
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(Soon); !strings.Contains(x.String(), want); <-tick.C {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

func (x *Text) String() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.b.String()
}

// Service returns a service whose tasks are all up to date.
func Service(name string, generation, observed int64, desired, ready int) *v1.Service {
	s := meta.New[v1.Service](name)
	s.Spec.Image = "a:1"
	s.SetDefaults()
	*s.Spec.Replicas = desired
	s.Metadata.Created, s.Metadata.Generation = Noon, generation
	s.Status = v1.ServiceStatus{ObservedGeneration: observed, Desired: desired, Tasks: desired, Updated: desired, Ready: ready}
	return s
}

// Task returns a task of a service that is being prepared, or has been ready since Noon.
func Task(name, service string, started bool) *v1.Task {
	x := meta.New[v1.Task](name)
	x.Spec.Service, x.Spec.Image = service, "a:1"
	x.Metadata.Created = Noon
	x.Status.Phase = v1.TaskPreparing
	if started {
		x.Status.Phase, x.Status.Ready, x.Status.StartedAt = v1.TaskRunning, true, Noon
	}
	return x
}

// EchoPort is the network of tasks that listen on port 80 only, where they send back five bytes.
type EchoPort struct{}

// DialTask implements host.TaskExec.
func (EchoPort) DialTask(_ context.Context, task string, port int) (net.Conn, error) {
	if port != 80 {
		return nil, fmt.Errorf("connect to %s port %d: connection refused", task, port)
	}
	here, there := net.Pipe()
	go func() {
		defer there.Close()
		_, _ = io.CopyN(there, there, 5)
	}()
	return here, nil
}

// ArchiveContents returns the size of the files in an archive, and their texts by name, which are empty for large files.
func ArchiveContents(t *testing.T, path string) (total int64, texts map[string]string) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	texts = map[string]string{}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return total, texts
		}
		if err != nil {
			t.Fatal(err)
		}
		total += h.Size
		if h.Mode != 0o600 || strings.Contains(h.Name, "..") {
			t.Errorf("%s has mode %o", h.Name, h.Mode)
		}
		var b bytes.Buffer
		if h.Size < 1<<20 {
			_, _ = b.ReadFrom(r)
		}
		texts[h.Name] = b.String()
	}
}
