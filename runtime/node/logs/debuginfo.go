package logs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	httppprof "net/http/pprof"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/network/dns"
)

// This file collects what a bug report needs to know about a running node.

// maxReport is the size at which a part is cut off.
const maxReport = 4 << 20

// started is when this process started.
var started = time.Now()

// DebugHost is what runs the tasks of a node.
type DebugHost interface {
	Version() string
	Observe(context.Context) ([]host.State, error)
}

// DebugReporter writes reports about this process. They hold no secrets: no environment, no keys, and no contents of files but those of the kernel.
type DebugReporter struct {
	Version, DataDir, RunDir string

	Log     *LogBuffer
	Metrics http.Handler
	// Host returns an error until containers are up.
	Host func() (DebugHost, error)
}

// Report emits one part after the other.
func (r *DebugReporter) Report(ctx context.Context, emit func(rpc.Report) error) error {
	for _, part := range []struct {
		name  string
		write func(context.Context, *bytes.Buffer) error
	}{
		{"process.txt", r.process}, {"log.txt", r.log}, {"metrics.txt", r.metrics}, {"goroutines.txt", goroutines}, {"memory.txt", memory},
		{"disk.txt", r.disk}, {"tasks.txt", r.tasks}, {"names.json", r.names},
	} {
		var b bytes.Buffer
		err := part.write(ctx, &b)
		if b.Len() > maxReport {
			b.Truncate(maxReport)
			err = errors.Join(err, fmt.Errorf("truncated after %d bytes", maxReport))
		}
		out := rpc.Report{Name: part.name, Data: b.Bytes()}
		if err != nil {
			out.Err = err.Error()
		}
		if err := emit(out); err != nil {
			return err
		}
	}
	return nil
}

func (r *DebugReporter) process(_ context.Context, b *bytes.Buffer) error {
	facts := host.LocalMachine{Version: r.Version}.Facts()
	fmt.Fprintf(b, "warren %s, %s, pid %d, up %s since %s\n", r.Version, runtime.Version(), os.Getpid(), time.Since(started).Round(time.Second), started.UTC().Format(time.RFC3339))
	fmt.Fprintf(b, "%s/%s, kernel %s, %d cores, GOGC=%s GOMEMLIMIT=%s\n", facts.OS, facts.Arch, facts.Kernel, runtime.NumCPU(), os.Getenv("GOGC"), os.Getenv("GOMEMLIMIT"))
	fmt.Fprintf(b, "%s\n", strings.Join(redactToken(os.Args), " "))
	if h, err := r.Host(); err == nil {
		fmt.Fprintf(b, "%s\n", h.Version())
	}
	copyFiles(b, "/proc/loadavg", "/proc/pressure/cpu", "/proc/pressure/io", "/proc/pressure/memory", "/proc/self/limits", "/proc/self/cgroup")
	if info, ok := debug.ReadBuildInfo(); ok {
		fmt.Fprintf(b, "\n%s", info)
	}
	return nil
}

// redactToken removes the value of --token, which others may still use to join.
func redactToken(args []string) []string {
	out := slices.Clone(args)
	for i, a := range out {
		name, _, joined := strings.Cut(a, "=")
		switch {
		case !strings.HasSuffix(name, "-token") || !strings.HasPrefix(name, "-"):
		case joined:
			out[i] = name + "=..."
		case i+1 < len(out):
			out[i+1] = "..."
		}
	}
	return out
}

// copyFiles copies those files of the kernel that exist.
func copyFiles(b *bytes.Buffer, names ...string) {
	for _, name := range names {
		if data, err := os.ReadFile(name); err == nil {
			fmt.Fprintf(b, "\n== %s\n%s", name, data)
		}
	}
}

func (r *DebugReporter) log(_ context.Context, b *bytes.Buffer) error {
	b.Write(r.Log.Bytes())
	return nil
}

// responseWriter writes the body of an HTTP response to a buffer.
type responseWriter struct {
	*bytes.Buffer
	header http.Header
}

func (w responseWriter) Header() http.Header { return w.header }
func (w responseWriter) WriteHeader(int)     {}

func (r *DebugReporter) metrics(ctx context.Context, b *bytes.Buffer) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "/metrics", nil)
	if err == nil {
		r.Metrics.ServeHTTP(responseWriter{b, http.Header{}}, request)
	}
	return err
}

func goroutines(_ context.Context, b *bytes.Buffer) error {
	return pprof.Lookup("goroutine").WriteTo(b, 2)
}

func memory(_ context.Context, b *bytes.Buffer) error {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	fmt.Fprintf(b, "heap %d bytes in use, %d idle, %d released; stacks %d; from the system %d; next collection at %d; %d collections, last pause %s; %d goroutines\n",
		m.HeapInuse, m.HeapIdle, m.HeapReleased, m.StackInuse, m.Sys, m.NextGC, m.NumGC, time.Duration(m.PauseNs[(m.NumGC+255)%256]), runtime.NumGoroutine())
	copyFiles(b, "/proc/self/status", "/proc/self/smaps_rollup", "/proc/meminfo")
	return nil
}

func (r *DebugReporter) disk(ctx context.Context, b *bytes.Buffer) error {
	for _, dir := range []string{r.DataDir, r.RunDir} {
		var s unix.Statfs_t
		if err := unix.Statfs(dir, &s); err != nil {
			fmt.Fprintf(b, "%s: %v\n", dir, err)
			continue
		}
		fmt.Fprintf(b, "%s: %d bytes, %d free for warren; %d of %d inodes free; file system %#x\n",
			dir, int64(s.Blocks)*s.Bsize, int64(s.Bavail)*s.Bsize, s.Ffree, s.Files, s.Type)
	}
	entries, err := os.ReadDir(r.DataDir)
	for _, e := range entries {
		size, files, complete := sizeOf(ctx, filepath.Join(r.DataDir, e.Name()))
		more := ""
		if !complete {
			more = " at least"
		}
		fmt.Fprintf(b, "%s:%s %d bytes in %d files\n", e.Name(), more, size, files)
	}
	copyFiles(b, "/proc/self/io")
	return err
}

// maxFiles is how many files sizeOf looks at: unpacked images have many.
const maxFiles = 20_000

func sizeOf(ctx context.Context, root string) (size int64, files int, complete bool) {
	err := filepath.WalkDir(root, func(_ string, d fs.DirEntry, err error) error {
		if files++; files > maxFiles || ctx.Err() != nil {
			return fs.SkipAll
		}
		if err != nil || !d.Type().IsRegular() {
			return nil
		}
		if info, err := d.Info(); err == nil {
			size += info.Size()
		}
		return nil
	})
	return size, files, err == nil && files <= maxFiles && ctx.Err() == nil
}

// tasks writes how the host sees its tasks, which may differ from the store.
func (r *DebugReporter) tasks(ctx context.Context, b *bytes.Buffer) error {
	h, err := r.Host()
	if err != nil {
		return err
	}
	stamp := func(t time.Time) string {
		if t.IsZero() {
			return "-"
		}
		return t.UTC().Format(time.RFC3339)
	}
	states, err := h.Observe(ctx)
	for _, s := range states {
		fmt.Fprintf(b, "%s uid=%d attempt=%d failures=%d %s %s pid=%d started=%s exited=%s code=%d image=%s %s\n", s.Name, s.UID, s.Attempt, s.Failures,
			s.Phase, s.Reason, s.PID, stamp(s.StartedAt), stamp(s.ExitedAt), s.ExitCode, s.ImageDigest, s.Message)
	}
	copyFiles(b, "/proc/net/dev")
	return err
}

// names writes what the DNS server of tasks knows.
func (r *DebugReporter) names(_ context.Context, b *bytes.Buffer) error {
	data, err := os.ReadFile(filepath.Join(r.RunDir, dns.FileName))
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("no service is known yet")
	}
	b.Write(data)
	return err
}

// Pprof returns a handler for /debug/pprof/. net/http/pprof also registers itself with http.DefaultServeMux, which nothing here serves.
func Pprof() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", httppprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", httppprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", httppprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", httppprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", httppprof.Trace)
	return mux
}
