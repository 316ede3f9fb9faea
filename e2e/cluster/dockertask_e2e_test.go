//go:build e2e

package cluster

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
)

// mountsOfProgram installs a fixture, and returns the Compose volumes that put its program and libraries into a task.
func mountsOfProgram(m *harness.Node, fixture, program string) (volumes string) {
	m.T.Helper()
	harness.Local(m.T, "../../hack/fixtures/"+fixture).Must()
	program, err := filepath.Abs("../../.build/" + program)
	if err != nil {
		m.T.Fatal(err)
	}
	targets := map[string]string{program: "/" + filepath.Base(program)}
	libraries, _ := exec.Command("ldd", program, "/bin/sh").Output() // Traefik needs the loader, which ldd does not list for it
	for _, library := range regexp.MustCompile(`(/\S+) \(0x`).FindAllStringSubmatch(string(libraries), -1) {
		targets[library[1]] = library[1]
	}
	for source, target := range targets {
		if source, err = filepath.EvalSymlinks(source); err != nil {
			m.T.Fatal(err)
		}
		m.Ctl("cluster", "set", "allow-host-path="+source)
		volumes += fmt.Sprintf(`, "%s:%s:ro"`, source, target)
	}
	return volumes
}

// importWithRunLink imports the demo image as linked:1, with a link from /var/run to /run, as Debian and Alpine have.
func importWithRunLink(m *harness.Node) {
	m.T.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, h := range []tar.Header{{Name: "run", Typeflag: tar.TypeDir, Mode: 0o755}, {Name: "var", Typeflag: tar.TypeDir, Mode: 0o755},
		{Name: "var/run", Typeflag: tar.TypeSymlink, Linkname: "/run"}} {
		w.WriteHeader(&h)
	}
	w.Close()
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive.Bytes())), nil })
	if err != nil {
		m.T.Fatal(err)
	}
	image, err := mutate.AppendLayers(artifacts.HelloImage(m.T), layer)
	if err != nil {
		m.T.Fatal(err)
	}
	file := filepath.Join(m.T.TempDir(), "linked.tar")
	if err := tarball.WriteToFile(file, name.MustParseReference("linked:1"), image); err != nil {
		m.T.Fatal(err)
	}
	m.Ctl("image", "import", file)
}

func composeFile(t *testing.T, format string, args ...any) string {
	file := filepath.Join(t.TempDir(), "compose.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, format, args...), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

const shopWithClients = `name: shop
services:
  web:
    image: warren.io/hello:1
    labels: {plain: %[2]q, "caddy.@api[0] path": "größe", empty: ""}
  locked:
    image: linked:1
    deploy: {mode: global}
    user: "1234"
    read_only: true
    environment: [DOCKER_HOST=unix:///var/run/docker.sock, DOCKER_CONFIG=/none]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro" %[1]s]
  moved:
    image: warren.io/hello:1
    tmpfs: [/tmp]
    environment: [DOCKER_HOST=unix:///tmp/docker.sock, DOCKER_CONFIG=/none]
    volumes: ["/var/run/docker.sock:/tmp/docker.sock" %[1]s]
`

const blogWithGuest = `name: blog
services:
  web: {image: "warren.io/hello:1"}
  app: {image: "warren.io/hello:1", network_mode: "service:web", environment: [PORT=8081], healthcheck: {disable: true}}
`

// dockerIn returns the arguments that run the docker client in a task.
func dockerIn(task v1.Task, args ...string) []string {
	return append([]string{"exec", task.Metadata.Name, "--", "/docker"}, args...)
}

func TestDockerSocketInATask(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster(w)
	bePatient(m)
	m.ImportImage(m)
	importWithRunLink(m)
	volumes := mountsOfProgram(m, "docker", "docker/usr/bin/docker")
	shop := composeFile(t, shopWithClients, volumes, "first")
	checkRefusal(m, "warrenctl cluster set docker-socket=shop-locked", "", "apply", "-f", shop)
	m.Ctl("cluster", "set", "docker-socket=shop-locked", "docker-socket=shop-moved")
	m.Ctl("apply", "-f", shop)
	m.Ctl("apply", "-f", composeFile(t, blogWithGuest))
	tasks := m.AwaitTasks(6, "m", "w")
	clients := append(harness.TasksOf(tasks, "shop-locked"), harness.TasksOf(tasks, "shop-moved")...)
	onWorker := harness.TasksOn(clients, "w")[0]

	for _, task := range clients {
		if out := m.Ctl(dockerIn(task, "ps")...); !strings.Contains(out, "shop-web-1") || strings.Contains(out, "blog") {
			t.Errorf("%s sees:\n%s", task.Metadata.Name, out)
		}
		checkRefusal(m, "No such container", "", dockerIn(task, "logs", "blog-web-1")...)
		checkRefusal(m, "read-only", "", dockerIn(task, "stop", "shop-web-1")...)
		m.AwaitSaying("listening", dockerIn(task, "logs", "shop-web-1")...)
	}

	long := strings.Repeat("long ", 2000)
	m.Ctl("apply", "-f", composeFile(t, shopWithClients, volumes, long))
	var labels map[string]string
	out := m.AwaitSaying(regexp.QuoteMeta(long), dockerIn(onWorker, "inspect", "--format", "{{json .Config.Labels}}", "shop-web-1")...)
	harness.Must(c.T, json.Unmarshal([]byte(out), &labels))
	if _, hasEmpty := labels["empty"]; !hasEmpty || labels["caddy.@api[0] path"] != "größe" {
		t.Errorf("the labels are %.40q", labels)
	}

	for range 2 { // the second warren replaces what the first has mounted
		m.KillWarren()
		w.KillWarren()
		m.Start("run")
		w.Start("run")
		for _, task := range clients {
			m.AwaitSaying("shop-web-1", dockerIn(task, "ps")...)
		}
	}
	c.CheckUntouched("after new labels and restarts of warren", tasks, m.AwaitTasks(6, "m", "w"))

	m.Ctl("cluster", "set", "docker-socket=shop-locked:all")
	m.AwaitSaying("blog-web-1", dockerIn(onWorker, "ps")...)
	m.AwaitSaying("listening", dockerIn(onWorker, "logs", "blog-web-1")...)
	owner := m.Ctl(dockerIn(onWorker, "inspect", "--format", "container:{{.Id}}", "blog-web-1")...)
	if mode := m.Ctl(dockerIn(onWorker, "inspect", "--format", "{{.HostConfig.NetworkMode}}", "blog-app-1")...); mode != owner {
		t.Errorf("the guest has the network of %s, want %s", mode, owner)
	}
	variables := dockerIn(onWorker, "inspect", "--format", "{{.Config.Env}}", "blog-app-1")
	m.AwaitSaying(`PORT=\(hidden\)`, variables...)
	m.Ctl("cluster", "set", "api-read=shop-locked:Task")
	m.AwaitSaying("PORT=8081", variables...)
	onWorker = testLimitedOperatorGainsNothing(m, onWorker)

	m.Ctl("cluster", "set", "docker-socket=shop-locked")
	follow := w.Begin(dockerIn(onWorker, "logs", "-f", "shop-web-1")...)
	follow.AwaitLine("listening")
	if follow.HasEnded() {
		t.Fatal("the stream has ended by itself")
	}
	m.Ctl("cluster", "unset", "docker-socket=shop-locked")
	follow.Wait()
	checkRefusal(m, "cluster set docker-socket=shop-locked", "", dockerIn(onWorker, "ps")...)
	m.AwaitSaying("cannot use its Docker socket", "why", "service/shop-locked")

	m.Ctl("cluster", "set", "docker-socket=shop-locked")
	m.KillWarren()
	list := w.Begin(dockerIn(onWorker, "ps")...)
	m.Start("run")
	if r := list.Wait(); !strings.Contains(r.Out, "shop-web-1") {
		t.Errorf("a list that has begun without a manager gets %s", r)
	}
}

// testLimitedOperatorGainsNothing has an operator of the project shop try a service that sees all projects.
// It returns the task that has replaced the given one, since the invitation confines the project.
func testLimitedOperatorGainsNothing(m *harness.Node, task v1.Task) v1.Task {
	o := newOffice(m)
	o.Ctl(o.login("sam", o.token("--role", "operator", "--project", "shop"))...)
	m.Await("the task is replaced", func() bool {
		all := harness.TasksOn(harness.TasksOf(m.ReadyTasks(), task.Spec.Service), task.Spec.Node)
		isDone := len(all) == 1 && slices.Contains(all[0].Spec.Capabilities.Drop, "NET_RAW")
		if isDone {
			task = all[0]
		}
		return isDone
	})
	const project = `{apiVersion: warren.io/v1, kind: Project, metadata: {name: shop},
  spec: {grants: {allow: [%s], hostPaths: [/], images: [linked]}}}`
	m.Apply(fmt.Sprintf(project, ""))
	checkRefusal(o.Node, "DockerSocket", "", o.as("sam", dockerIn(task, "ps")...)...)
	m.Apply(fmt.Sprintf(project, v1.GrantDockerSocket))
	checkRefusal(o.Node, "may not see all projects", "", o.as("sam", dockerIn(task, "ps")...)...)
	m.Ctl("cluster", "set", "docker-socket="+task.Spec.Service)
	if out := m.AwaitSaying("shop-web-1", o.as("sam", dockerIn(task, "ps")...)...); strings.Contains(out, "blog") {
		m.T.Errorf("the operator sees:\n%s", out)
	}
	return task
}

const edgeWithTraefik = `name: edge
networks: {default: {name: proxy}}
services:
  traefik:
    image: warren.io/hello:1
    entrypoint: [/traefik]
    command: [--providers.docker, --providers.docker.exposedbydefault=false, "--entrypoints.web.address=:80", --log.level=INFO,
      --global.checknewversion=false]
    healthcheck: {disable: true}
    ports: ["8000:80"]
    deploy: {placement: {constraints: [node.role == worker]}}
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro" %s]
`

const siteBehindTraefik = `name: %[1]s
x-warren: {traefik: false}
networks: {default: {name: proxy, external: true}}
services:
  web:
    image: warren.io/hello:1
    environment: [VERSION=%[2]d]
    expose: ["8080"]
    deploy: {replicas: 2, placement: {constraints: [node.role == worker]}}
    labels:
      traefik.enable: "true"
      traefik.http.routers.%[1]s.rule: Host("%[1]s.test")
`

// throughProxy returns the environment of the task that answers for a site, at the port 8000 of a node.
func throughProxy(ctx context.Context, m *harness.Node, site string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+site+".test/env", nil)
	if err != nil {
		return "", err
	}
	web := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return m.Dial(ctx, network, m.Address.Addr().String()+":8000")
		}}}
	answer, err := web.Do(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", answer.Status, body)
	}
	return string(body), err
}

// visitors ask a proxy for a site 50 times a second. Each failure is one of the test.
type visitors struct {
	*harness.Node
	served atomic.Int64
	// forbidden is in the environment of the tasks that must get no request.
	forbidden atomic.Pointer[regexp.Regexp]
	stop      func()
}

// visit starts visitors. They repeat a request once that has failed with one of the excused errors.
func visit(proxy *harness.Node, site string, excused ...error) *visitors {
	t := proxy.T
	load, cancel := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	v := &visitors{Node: proxy}
	v.stop = func() {
		cancel()
		<-stopped
		t.Logf("%d requests", v.served.Load())
	}
	go func() {
		defer close(stopped)
		for tick := time.Tick(20 * time.Millisecond); load.Err() == nil; <-tick {
			forbidden := v.forbidden.Load()
			env, err := throughProxy(load, proxy, site)
			if slices.ContainsFunc(excused, func(e error) bool { return errors.Is(err, e) }) {
				env, err = throughProxy(load, proxy, site)
			}
			if forbidden != nil && forbidden.MatchString(env) {
				err = fmt.Errorf("a task with %s answers", forbidden.FindString(env))
			}
			if err != nil && load.Err() == nil {
				t.Errorf("%s: request %d: %v", time.Now().Format(time.StampMilli), v.served.Load(), err)
			}
			v.served.Add(1)
		}
	}()
	return v
}

// await waits for some more requests.
func (v *visitors) await(count int64, when string) {
	v.T.Helper()
	v.T.Logf("%s: %s", time.Now().Format(time.StampMilli), when)
	before := v.served.Load()
	v.Await("the proxy serves "+when, func() bool { return v.served.Load() > before+count })
}

func showLogAtFailure(on *harness.Node, task v1.Task) {
	on.T.Cleanup(func() {
		if on.T.Failed() {
			on.T.Logf("%s: %s", task.Metadata.Name, on.Try("logs", task.Metadata.Name).Text())
		}
	})
}

func TestTraefikInATask(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m1, m2, m3, w := c.Add("m1"), c.Add("m2"), c.Add("m3"), c.Add("w")
	m1.StartCluster()
	m2.JoinAs("manager", m1)
	m3.JoinAs("manager", m1)
	w.Join(m1)
	leader := m1.AwaitQuorum(m1, m2, m3)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w")
	bePatient(m1)
	m1.ImportImage(m1)
	m1.Ctl("cluster", "set", "docker-socket=edge-traefik:all")
	m1.Ctl("apply", "--wait", "-f", composeFile(t, edgeWithTraefik, mountsOfProgram(m1, "traefik", "traefik/bin/traefik")))
	traefik := m1.AwaitTasks(1, "w")
	showLogAtFailure(w, traefik[0])
	deploy := func(at *harness.Node, site string, version int) {
		t.Helper()
		at.Ctl("apply", "--wait", "-f", composeFile(t, siteBehindTraefik, site, version))
		c.Await(fmt.Sprint("Traefik serves version ", version, " of ", site), func() bool {
			env, _ := throughProxy(t.Context(), w, site)
			return strings.Contains(env, fmt.Sprint("VERSION=", version))
		})
	}
	deploy(m1, "shop", 1)

	visitors := visit(w, "shop")
	defer visitors.stop()
	keepServing := func(when string) { visitors.await(200, when) } // Traefik takes a new configuration every 2 s
	deploy(m1, "shop", 2)
	keepServing("after an update")

	others := slices.DeleteFunc([]*harness.Node{m1, m2, m3}, func(m *harness.Node) bool { return m == leader })
	leader.KillWarren()
	keepServing("without the leader")
	others[0].AwaitQuorum(others...)
	deploy(others[0], "blog", 1)

	w.KillWarren()
	keepServing("without its node's warren")
	w.Start("run")
	deploy(others[0], "wiki", 1)
	deploy(others[0], "shop", 3)
	keepServing("after another update")

	for _, x := range others {
		x.KillWarren()
	}
	keepServing("without any manager")
	for _, m := range others {
		m.Start("run")
	}
	others[0].AwaitQuorum(others...)
	keepServing("after the managers have returned")
	c.CheckUntouched("in the end", traefik, others[0].ReadyTasks())
}
