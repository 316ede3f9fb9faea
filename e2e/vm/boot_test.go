//go:build e2e

package vm

import (
	"archive/tar"
	"context"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// patience limits everything that must happen. A machine without KVM is slow, and this one may be busy.
const patience = 8 * time.Minute

// payload packs what a machine needs: programs, the demo image, manifests.
func payload(dir, arch string, more map[string]string) (string, error) {
	files := map[string]string{"bin/warren": artifacts.Warren, "hello.tar": artifacts.HelloTar}
	maps.Copy(files, more)
	if arch != runtime.GOARCH {
		files["bin/warren"], files["hello.tar"] = "../../bin/"+arch+"/warren", "../../.build/hello-"+arch+".tar"
	}
	f, err := os.Create(filepath.Join(dir, "payload.tar"))
	if err != nil {
		return "", err
	}
	w := tar.NewWriter(f)
	for to, from := range files {
		err = errors.Join(err, pack(w, from, to))
	}
	const manifests = "../../manifests"
	err = errors.Join(err, filepath.WalkDir(manifests, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		return pack(w, path, strings.TrimPrefix(path, "../../"))
	}))
	return f.Name(), errors.Join(err, w.Close(), f.Close())
}

func pack(w *tar.Writer, from, to string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if err := w.WriteHeader(&tar.Header{Name: to, Size: info.Size(), Mode: int64(info.Mode().Perm())}); err != nil {
		return err
	}
	_, err = io.Copy(w, f)
	return err
}

// machine is a Machine whose failures end the test.
type machine struct {
	*Machine
	harness.Shell
}

// diagnosis prints the logs, the tasks, and where threads are blocked in the kernel.
const diagnosis = `{
	journalctl --no-pager -n 100; tail -n 100 /root/*.log
	for status in $(grep -ls '^State:.D' /proc/[0-9]*/task/*/status); do head -n 12 ${status%/*}/comm ${status%/*}/stack; done
	timeout 30 warrenctl get tasks
} 2>&1 | cut -c1-400`

// boot makes a machine and switches it on. Its console and log are shown if the test fails.
func boot(t *testing.T, c Config) *machine {
	t.Helper()
	var err error
	c.Dir = t.TempDir()
	if c.Payload, err = payload(c.Dir, c.Arch, c.Files); err != nil {
		t.Fatal(err)
	}
	m, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := m.Boot(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			journal, _ := m.Run(ctx, diagnosis)
			console := m.Console()
			t.Logf("%s: end of its console:\n%s\nend of its log:\n%s", m.Name, console[max(0, len(console)-3000):], journal)
		}
	})
	run := func(ctx context.Context, script string) (string, error) {
		began := time.Now()
		out, err := m.Run(ctx, script)
		t.Logf("%s: %.1f s: %.100q", m.Name, time.Since(began).Seconds(), script) // it is slow: -v shows how far it is
		return out, err
	}
	return &machine{m, harness.Shell{Waiter: harness.Waiter{T: t, Limit: patience}, Exec: run}}
}

// in returns the machine for a subtest.
func (m machine) in(t *testing.T) *machine {
	m.T = t
	return &m
}
