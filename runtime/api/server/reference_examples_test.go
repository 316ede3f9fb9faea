package server

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
)

// nginxLogs is the log of web-1-1 in the examples.
type nginxLogs struct{}

func (nginxLogs) ReadLogs(_ context.Context, task string, o host.LogOptions, emit func(host.LogLine) error) error {
	if task != "web-1-1" || o.Tail != 1 {
		return host.ErrNotFound
	}
	return emit(host.LogLine{Stream: "stdout", Text: "listening on :80"})
}

// Each curl command of the page prints what the page shows, where ... stands for anything.
func TestReferenceCurl(t *testing.T) {
	f, dir := serve(t, func(c *Config) { c.Hosts = fake.API{Logs: nginxLogs{}}; admitting(c) }), t.TempDir()
	web := aService("web")
	web.Metadata.Labels, web.Spec.Image = map[string]string{"app": "shop"}, "nginx"
	commit(t, f.store, put(aService("old")), put(web))
	commit(t, f.store, store.Op{Verb: store.Delete, Key: aService("old").Key(), Guard: store.Any})
	config, err := pki.ServerConfig(filepath.Join(dir, "keys"), "n1")
	if err != nil {
		t.Fatal(err)
	}
	l, err := ListenTLS("127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	f.serveOn(t, l)

	page := strings.ReplaceAll(textOf(t, referencePage), "\\\n", "")
	examples := regexp.MustCompile("(?m)^\\$ (curl .*)\n((?:[^$`].*\n)+)").FindAllStringSubmatch(page, -1)
	if n := strings.Count(page, "curl "); n == 0 || len(examples) != n {
		t.Fatalf("%d of the page's %d curl commands are shown with their output", len(examples), n)
	}
	for _, m := range examples {
		command := strings.NewReplacer("/run/warren/warren.sock", f.socket, "192.0.2.1:7070", l.Addr().String()).Replace(m[1])
		if command == m[1] {
			t.Fatalf("this names neither the socket nor the address that the test replaces: %s", command)
		}
		expectOutput(t, dir, command, m[2])
	}
}

// expectOutput runs a command until it has printed as many lines as are wanted, since a watch does not end.
func expectOutput(t *testing.T, dir, command, want string) {
	ctx, cancel := context.WithTimeout(t.Context(), soon)
	defer cancel()
	cmd, stderr := exec.CommandContext(ctx, "sh", "-c", "exec "+command), new(strings.Builder)
	cmd.Dir, cmd.Stderr, cmd.Env = dir, stderr, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir} // no proxy, no .curlrc
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	got, lines := "", bufio.NewScanner(stdout)
	for n := strings.Count(want, "\n"); n > 0 && lines.Scan(); n-- {
		got += lines.Text() + "\n"
	}
	cancel()
	_ = cmd.Wait()
	if !regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), `\.\.\.`, ".*") + "$").MatchString(got) {
		t.Errorf("%s\ngot:\n%swant:\n%s%s", command, got, want, stderr)
	}
}

func scale(ctx context.Context, socket, name string, replicas int) error {
	c, err := client.Dial("unix://"+socket, client.Options{})
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		o, err := c.Get(ctx, meta.Key{Kind: "Service", Name: name})
		if err != nil {
			return err
		}
		s := o.Clone().(*v1.Service)
		s.Spec.Replicas = &replicas
		if _, err := c.Commit(ctx, store.UpdateOp(s)); !errors.Is(err, store.ErrConflict) {
			return err
		}
	}
}

// The Go function on the page is scale, and it works.
func TestReferenceGo(t *testing.T) {
	source, err := os.ReadFile("reference_examples_test.go")
	if err != nil {
		t.Fatal(err)
	}
	if code := captures(`(?ms)^(func scale.*?^}\n)`, string(source))[0]; !strings.Contains(textOf(t, referencePage), strings.ReplaceAll(code, "\t", "    ")) {
		t.Errorf("api.md does not show:\n%s", code)
	}
	f := serve(t, nil)
	commit(t, f.store, put(aService("web")))
	if err := scale(t.Context(), f.socket, "web", 3); err != nil {
		t.Fatal(err)
	}
	if o, err := f.store.Get(t.Context(), aService("web").Key()); err != nil || *o.(*v1.Service).Spec.Replicas != 3 {
		t.Errorf("after scale: %+v, %v", o, err)
	}
}
