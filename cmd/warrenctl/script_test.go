package warrenctl

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/rogpeppe/go-internal/testscript"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/auth"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// What warren recover would do is seen with real nodes, in e2e/node.
func init() {
	Recover = func(args []string) int {
		if strings.HasSuffix(args[1], ".backup") {
			return 0
		}
		return 1
	}
	auth.DaemonCerts = "" // this machine's docker is no part of the tests
}

var update = flag.Bool("update", false, "write what is printed now into the scripts")

// Each script in testdata talks to its own server over a memory store in which no controller works: what controllers would
// write, the script puts there. Commands beside those of testscript:
//
//	warrenctl ARGS        stdout and stderr as printed; fails unless the exit code is 0; < FILE and > FILE may stand before ARGS
//	exits CODE ARGS       the same with another exit code
//	put FILE...           writes objects with status and all, as the system does
//	begins ARGS           starts warrenctl and goes on; shows TEXT waits until it has printed that, interrupts is Ctrl-C
//	invites ROLE [USER]   makes a token by which people log in, $TOKEN
//	ago DAYS              is when certificates are made from then on
//	settles               from now on every service that changes has its tasks at once
//	grants                runs the last cluster set that the previous command has printed
//	awaits TEXT ARGS...   repeats a command until it prints the text
//	private FILE          nobody else may read it
//	far                   makes the node answer at $FAR, too, to those who have keys
func TestScripts(t *testing.T) {
	p := scripts()
	p.Dir, p.UpdateScripts = "testdata", *update
	testscript.Run(t, p)
}

func scripts() testscript.Params {
	Version = "0.1.0"
	return testscript.Params{
		Setup: setup,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"warrenctl": func(ts *testscript.TestScript, neg bool, args []string) { run(ts, ctl.CodeOK, args) },
			"exits": func(ts *testscript.TestScript, neg bool, args []string) {
				code, err := strconv.Atoi(args[0])
				ts.Check(err)
				run(ts, code, args[1:])
			},
			"put": put, "begins": begins, "shows": shows, "interrupts": interrupts, "far": far, "invites": invites, "private": private, "ago": ago,
			"settles": settles, "grants": grants, "awaits": awaits,
		},
	}
}

func grants(ts *testscript.TestScript, _ bool, _ []string) {
	printed := ts.ReadFile("stderr")
	line, _, _ := strings.Cut(printed[strings.LastIndex(printed, "cluster set "):], "\n")
	run(ts, ctl.CodeOK, strings.Fields(line))
}

// node is the server of one script.
type node struct {
	mem     *memstore.Store
	members *someMembers
	server  *server.Server
	running *running
}

func setup(env *testscript.Env) error {
	n := &node{mem: memstore.New()}
	n.members = &someMembers{mem: n.mem}
	if err := errors.Join(demo(env.WorkDir), packed(env.WorkDir)); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "warrenctl") // a socket's path has to be short
	if err != nil {
		return err
	}
	env.Defer(func() { _ = os.RemoveAll(dir) })
	l, err := server.ListenUnix(dir)
	if err != nil {
		return err
	}
	inside := &someInside{files: filepath.Join(env.WorkDir, "task")}
	if err := os.MkdirAll(inside.files, 0o755); err != nil {
		return err
	}
	kept := &someSnapshots{}
	s := server.New(server.Config{
		Store: store.Admit(n.mem, v1.Kinds, func() time.Time { return ctltest.Noon }), Kinds: v1.Kinds, Log: logr.Discard(),
		Hosts: someNodes{fake.API{Logs: someLogs{}, Images: &someImages{}, Pulls: somePulls{n.mem}, TaskExec: inside, Meter: inside, Snapshots: kept,
			VolumeBackups: someBackups{kept}, VolumeData: someData{mem: n.mem}}, n.mem},
		Bundles: &someBundles{Store: n.mem, dir: env.WorkDir},
		Graph: func() []string {
			return []string{"reconciler\tleader\tService\tTask Node\tTask Service.status", "agent/vips\tevery node\tVIP\tNode\t-"}
		},
		Info:       func(context.Context) (rpc.Info, error) { return rpc.Info{Version: "0.1.0", Node: "n1"}, nil },
		Membership: n.members, Debug: someReports, Why: reasonsIn(n.mem), Backup: backupOf(n.mem), Audit: someAudit,
		NodeOperations: &someMachine{}, Logs: noKeptLogs{someLogs{}},
		Restores: func(context.Context, string) (server.Restores, error) { return roomyNode{}, nil },
	})
	n.server = s
	go func() { _ = s.Serve(l) }()
	env.Defer(func() { _ = s.Shutdown(context.Background()) })
	env.Values["node"] = n
	env.Setenv("WARREN_SERVER", "unix://"+filepath.Join(dir, server.SocketName))
	return nil
}

// demo gives a script the demo cluster to put, unless it has one of its own.
func demo(dir string) error {
	path := filepath.Join(dir, "cluster.json")
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	data, err := os.ReadFile("testdata/cluster.json")
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}

func run(ts *testscript.TestScript, want int, args []string) {
	in := []byte(nil)
	if len(args) > 1 && args[0] == "<" {
		in, args = []byte(ts.ReadFile(args[1])), args[2:]
	}
	got := call(ts, args, in, ts.Stdout(), ts.Stderr())
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

// call runs warrenctl within this process, as if in the script's directory and environment.
func call(ts *testscript.TestScript, args []string, in []byte, stdout, stderr io.Writer) int {
	file := ""
	if len(args) > 1 && args[0] == ">" {
		file, args = ts.MkAbs(args[1]), args[2:]
	}
	if at := ts.Getenv("WARREN_SERVER"); at != "" && !strings.Contains(strings.Join(args, " "), "--server") && (len(args) == 0 || args[0] != completeVerb) {
		args = append([]string{"--server", at}, args...)
	}
	for i, a := range args {
		if i > 0 && slices.Contains([]string{"-f", "--file", "--keys", "--config"}, args[i-1]) && a != "-" {
			args[i] = ts.MkAbs(a)
		}
		if key, file, ok := strings.Cut(a, "="); i > 0 && args[i-1] == "--from-file" && ok && file != "-" && !filepath.IsAbs(file) {
			args[i] = key + "=" + ts.MkAbs(file)
		} else if i > 0 && args[i-1] == "--from-file" && !ok && a != "-" && !filepath.IsAbs(a) {
			args[i] = ts.MkAbs(a)
		}
	}
	if at := slices.Index(args, "cp"); at >= 0 && len(args) >= at+3 {
		for i, a := range args[at+1:] {
			if !strings.Contains(a, ":") && !strings.HasPrefix(a, "-") {
				args[at+1+i] = ts.MkAbs(a)
				if strings.HasSuffix(a, "/.") { // which says something
					args[at+1+i] += "/."
				}
			}
		}
	}
	var out, err bytes.Buffer
	p := &ctl.Program{In: bytes.NewReader(in), Out: &out, Err: &err, Now: func() time.Time { return ctltest.Noon }, Getenv: ts.Getenv}
	end := func() {}
	if ts.Getenv(inTerminal) != "" {
		end = sitDown(p, ts, &out, in == nil, file == "")
	}
	code := execute(p, context.Background(), args)
	end()
	if file != "" {
		ts.Check(os.WriteFile(file, out.Bytes(), 0o600))
		out.Reset()
	}
	plain := []string{ts.Getenv("WORK") + "/", ""}
	for _, name := range []string{"FAR", "PLAIN"} {
		if at := ts.Getenv(name); at != "" {
			plain = append(plain, at, name+":7070")
		}
	}
	_, _ = strings.NewReplacer(plain...).WriteString(stdout, out.String())
	_, _ = strings.NewReplacer(plain...).WriteString(stderr, err.String())
	return code
}

func put(ts *testscript.TestScript, neg bool, args []string) {
	n := ts.Value("node").(*node)
	for _, name := range args {
		ts.Check(putAll(n.mem, []byte(ts.ReadFile(name))))
	}
}

// putAll writes JSON objects, one a line, over what is there.
func putAll(to store.Store, lines []byte) error {
	for line := range bytes.Lines(lines) {
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		var doc map[string]any
		if err := json.Unmarshal(line, &doc); err != nil {
			return fmt.Errorf("%s: %w", line, err)
		}
		o, err := v1.Kinds.Decode(line)
		if err != nil {
			return err
		}
		o.SetDefaults()
		if was, err := to.Get(context.Background(), o.Key()); err == nil && doc["spec"] == nil {
			next := was.Clone()
			meta.CopyStatus(next, o)
			o = next
		}
		if _, err := to.Commit(context.Background(), store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}); err != nil {
			return err
		}
	}
	return nil
}

// someLogs knows three tasks, whose lines alternate in time.
type someLogs struct{}

func (someLogs) ReadLogs(ctx context.Context, task string, o host.LogOptions, emit func(host.LogLine) error) error {
	offset := map[string]int{"web-1-1": 0, "web-2-2": 1, "api-1-1": 2}
	at, ok := offset[task]
	if !ok {
		return fmt.Errorf("logs of %s: %w", task, host.ErrNotFound)
	}
	word := "line"
	if o.Previous {
		if task != "web-2-2" {
			return fmt.Errorf("logs of %s: %w", task, host.ErrNotFound)
		}
		word = "earlier line"
	}
	from := 0
	if o.Tail >= 0 {
		from = max(0, 3-o.Tail)
	}
	for i := from; i < 3; i++ {
		line := host.LogLine{Time: ctltest.Noon.Add(time.Duration(3*i+at-6) * time.Second), Stream: "stdout",
			Text: fmt.Sprintf("%s %d", word, i+1)}
		if line.Time.Before(o.Since) {
			continue
		}
		if err := emit(line); err != nil {
			return err
		}
	}
	return nil
}

// somePulls knows of one image that is being fetched, where there is a task that wants it.
type somePulls struct{ store.Store }

func (s somePulls) WatchPulls(ctx context.Context, emit func([]host.Pull) error) error {
	if _, err := s.Get(ctx, meta.Key{Kind: v1.TaskKind.Name, Name: "shop-1-1"}); err != nil {
		return emit(nil)
	}
	p := host.Pull{Name: "docker.io/library/shop:2", Refs: []string{"shop:2"}, Phase: host.PullFetching, Done: 12 << 20, Total: 30 << 20, Rate: 3 << 20,
		Started: ctltest.Noon.Add(-4 * time.Second)}
	more := p
	more.Done, more.Rate = 15<<20, 2<<20
	for _, all := range [][]host.Pull{{p}, {p}, {more}} {
		if err := emit(all); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return ctx.Err()
}

// someImages has one image until it is removed.
type someImages struct{ gone, pinned bool }

func (s *someImages) ImportImage(_ context.Context, r io.Reader, o host.ImportOptions) ([]host.Image, error) {
	data, err := io.ReadAll(r)
	if strings.HasPrefix(string(data), "bad tar") {
		return nil, fmt.Errorf("import image: %w", tar.ErrHeader)
	}
	if err == nil && !strings.HasPrefix(string(data), "archive") && !strings.HasPrefix(string(data), bundle.IndexName) {
		err = errors.New("is not an archive of images")
	}
	if err != nil {
		return nil, err
	}
	s.gone, s.pinned = false, s.pinned || o.Pin
	list, err := s.ListImages(context.Background())
	if strings.HasPrefix(string(data), "archive without a name") {
		list[0].Name = list[0].Digest
	}
	if o.Name != "" {
		list[0].Name = "docker.io/" + o.Name + ":latest"
	}
	return list, err
}

func (s *someImages) PullImage(ctx context.Context, r host.PullRequest, progress func(host.Pull) error) (host.Image, error) {
	all, err := s.ListImages(ctx)
	if err != nil || len(all) == 0 {
		return host.Image{}, fmt.Errorf("pull %s: %w", r.Image, host.ErrNotFound)
	}
	return all[0], progress(host.Pull{Name: r.Image, Phase: host.PullFetching, Done: all[0].Size / 2, Total: all[0].Size})
}

// ResolveImage knows one registry, in which all tags mean the same.
func (*someImages) ResolveImage(_ context.Context, ref string) (string, error) {
	if !strings.HasPrefix(ref, "registry.example/") {
		return "", errors.New("the registry does not answer")
	}
	return "sha256:" + strings.Repeat("b", 64), nil
}

func (s *someImages) TagImage(_ context.Context, ref, name string) (string, error) {
	if s.gone || ref != "warren.io/hello:1" && ref != "sha256:"+strings.Repeat("b", 64) {
		return "", fmt.Errorf("tag image %s: %w", ref, host.ErrNotFound)
	}
	return "docker.io/" + name, nil
}

func (s *someImages) ListImages(context.Context) ([]host.Image, error) {
	if s.gone {
		return nil, nil
	}
	return []host.Image{{Name: "warren.io/hello:1", Digest: "sha256:" + strings.Repeat("a", 64), Size: 5 << 20,
		Platforms: []string{"linux/amd64"}, Created: ctltest.Noon.Add(-72 * time.Hour), Pinned: s.pinned}}, nil
}

func (s *someImages) PinImage(_ context.Context, name string, pinned bool) error {
	if s.gone || name != "warren.io/hello:1" && name != "sha256:"+strings.Repeat("a", 64) {
		return fmt.Errorf("pin image %s: %w", name, host.ErrNotFound)
	}
	s.pinned = pinned
	return nil
}

func (s *someImages) RemoveImage(_ context.Context, name string) error {
	if s.gone || name != "warren.io/hello:1" && name != "sha256:"+strings.Repeat("a", 64) {
		return fmt.Errorf("remove image %s: %w", name, host.ErrNotFound)
	}
	s.gone = true
	return nil
}

// Every example and the manifests in the help are read strictly.
func TestManifestsInHelpAndExamples(t *testing.T) {
	for _, dir := range []string{"examples", "privileged"} {
		if _, err := manifest.Read(nil, "../../manifests/"+dir); err != nil {
			t.Error(err)
		}
	}
	for _, name := range []string{"start", "services", "placement", "devices", "settings", "kubectl"} {
		text, err := topics.ReadFile("help/" + name + ".md")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := manifest.Read(strings.NewReader(manifestIn(string(text))), "-"); err != nil {
			t.Errorf("help %s: %v", name, err)
		}
	}
}

// manifestIn cuts the first manifest out of a help topic.
func manifestIn(text string) string {
	var out strings.Builder
	indent := -1
	for line := range strings.Lines(text) {
		at := strings.Index(line, "apiVersion:")
		switch {
		case at >= 0:
			indent = at
		case indent >= 0 && (strings.TrimSpace(line) == "" || strings.TrimSpace(line) == "```"):
			return out.String()
		}
		if indent >= 0 {
			out.WriteString(line[min(indent, len(line)-1):])
		}
	}
	return out.String()
}

// awaits is for what the server learns from a watch, which the next call may overtake.
func awaits(ts *testscript.TestScript, _ bool, args []string) {
	deadline := time.Now().Add(time.Minute)
	for pace := time.Tick(10 * time.Millisecond); ; <-pace {
		var out, errs strings.Builder
		call(ts, args[1:], nil, &out, &errs)
		if strings.Contains(out.String()+errs.String(), args[0]) {
			return
		}
		if time.Now().After(deadline) {
			ts.Fatalf("no %q in:\n%s%s", args[0], &out, &errs)
		}
	}
}
