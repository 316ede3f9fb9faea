package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/cgi"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// manySources is the number of repositories that are followed while nothing changes.
const manySources = 10

// gitServer is git's own server in the network of a node, with a repository for each source.
type gitServer struct {
	dir, url string
	bytes    atomic.Int64 // on the wire, in both directions
	web      *http.Server
}

// measureGitOps measures followed repositories: their cost while nothing changes, the time until a push runs, and the memory for a large
// one.
func measureGitOps(ctx context.Context, b *bench) {
	n := b.startNode(ctx, b.network(), "git")
	g := serveGit(n)
	defer g.close()
	for i := range manySources {
		name := fmt.Sprint("idle", i)
		g.commit(name, configs(name, 3))
		n.addSource(ctx, g, name)
	}
	sleep(ctx, 2*time.Minute) // the store compacts itself once after so many commits
	awaitQuiet(ctx, n)
	began, sent := time.Now(), g.bytes.Load()
	from := n.usage()
	sleep(ctx, time.Duration(b.rounds(5, 2))*time.Minute)
	reportUse(b, fmt.Sprintf("%d repositories", manySources), n, from, n.usage(), began)
	hourly := float64(g.bytes.Load()-sent) * float64(time.Hour) / float64(time.Since(began))
	b.report.add(row{Name: fmt.Sprintf("on the wire, %d repositories", manySources), Value: hourly / 1024, Unit: "KiB/h", Note: "asked each minute, without the headers of HTTP"})
	measurePush(ctx, b, n, g)
	for _, count := range []int{1_000, 10_000} {
		manyObjects(ctx, b, n, g, count)
	}
}

func serveGit(n *node) *gitServer {
	exe := must(exec.Command("git", "--exec-path").Output())
	g := &gitServer{dir: must(os.MkdirTemp("", "warren-bench-git-"))}
	var l net.Listener
	check(n.host.Do(func() (err error) { l, err = net.Listen("tcp4", "127.0.0.1:0"); return err }))
	h := &cgi.Handler{Path: filepath.Join(strings.TrimSpace(string(exe)), "git-http-backend"), Env: []string{"GIT_PROJECT_ROOT=" + g.dir, "GIT_HTTP_EXPORT_ALL=1"}}
	g.web = &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g.bytes.Add(max(r.ContentLength, 0))
		h.ServeHTTP(countingWriter{w, &g.bytes}, r)
	})}
	g.url = "http://" + l.Addr().String()
	go func() { _ = g.web.Serve(l) }()
	return g
}

func (g *gitServer) close() {
	_ = g.web.Close()
	_ = os.RemoveAll(g.dir)
}

type countingWriter struct {
	http.ResponseWriter
	bytes *atomic.Int64
}

func (c countingWriter) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b)))
	return c.ResponseWriter.Write(b)
}

// commit replaces the files of a repository.
func (g *gitServer) commit(name string, files map[string]string) {
	dir := filepath.Join(g.dir, name)
	check(os.MkdirAll(dir, 0o755))
	for file, text := range files {
		check(os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644))
	}
	for _, args := range [][]string{{"init", "-q", "-b", "main"}, {"add", "-A"}, {"commit", "-q", "--allow-empty", "-m", "x"}} {
		cmd := exec.Command("git", append([]string{"-c", "user.name=Anna", "-c", "user.email=anna@example.org"}, args...)...)
		cmd.Dir = dir
		must(output(cmd))
	}
}

func (n *node) addSource(ctx context.Context, g *gitServer, name string) {
	s := meta.New[v1.GitSource](name)
	s.Spec.URL, s.Spec.Prune = g.url+"/"+name+"/.git", true
	n.create(ctx, s)
}

func greeting(i int) map[string]string {
	return map[string]string{"web.yaml": fmt.Sprintf("apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec: {image: '%s', env: {ROUND: '%d'}, update: {minHealthyTime: 0s}}\n", imageName, i)}
}

// measurePush measures the time from the news of a commit until a task of it runs. Without news, a source is asked each minute.
func measurePush(ctx context.Context, b *bench, n *node, g *gitServer) {
	w := n.watch(ctx)
	defer w.end()
	awaitRound := func(i int) {
		w.until(func(v view) bool {
			return v.count(func(t *v1.Task) bool {
				return t.Status.Ready && len(t.Spec.Env) == 1 && t.Spec.Env[0].Value == fmt.Sprint(i)
			}) > 0
		})
	}
	g.commit("web", greeting(0))
	n.addSource(ctx, g, "web")
	awaitRound(0)
	var took samples
	for i := range b.rounds(20, 5) {
		g.commit("web", greeting(i+1))
		took = append(took, timed(func() {
			s := get[v1.GitSource](ctx, n, "web")
			s.Metadata.Annotate(v1.AnnotationSyncAt, time.Now().Format(time.RFC3339Nano)) // the cluster checks it now
			n.put(ctx, s)
			awaitRound(i + 1)
		}))
	}
	b.report.add(row{Name: "news of a commit, until a task of it runs", Value: milliseconds(took.median()), Unit: "ms", Samples: len(took), Note: "the image is there"})
}

// configs returns manifests of small objects, a hundred in a file.
func configs(name string, count int) map[string]string {
	files := map[string]string{}
	for i := range count {
		files[fmt.Sprintf("%s-%d.yaml", name, i/100)] += fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: Config\nmetadata: {name: %s-%d}\nspec: {data: {a: 'value %d'}}\n", name, i, i)
	}
	return files
}

// manyObjects measures the additional memory while a repository is fetched, which may be refused for its size.
func manyObjects(ctx context.Context, b *bench, n *node, g *gitServer, count int) {
	name := fmt.Sprint("many", count)
	g.commit(name, configs(name, count))
	before := memory(n.pid).Anonymous
	n.addSource(ctx, g, name)
	most, began := before, time.Now()
	s := must(find(ctx, n, name, func(s *v1.GitSource) bool {
		most = max(most, memory(n.pid).Anonymous)
		return s.Status.Conditions.Find(v1.ConditionApplied).Reason != ""
	}))
	b.report.add(row{Name: fmt.Sprintf("memory more while %d objects come", count), Value: float64(most-before) / mib, Unit: "MiB",
		Note: fmt.Sprintf("%s after %.1f s", s.Status.Conditions.Find(v1.ConditionApplied).Reason, time.Since(began).Seconds())})
}
