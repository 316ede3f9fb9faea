//go:build e2e

package cluster

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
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
)

// mountsOfProgram installs a fixture, and returns the Compose volumes that put its program and libraries into a task.
func (m *machine) mountsOfProgram(fixture, program string) (volumes string) {
	m.T.Helper()
	if out, err := exec.Command("../../hack/fixtures/" + fixture).CombinedOutput(); err != nil {
		m.T.Fatalf("hack/fixtures/%s: %v\n%s", fixture, err, out)
	}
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
func (m *machine) importWithRunLink() {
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

func tasksOfService(tasks []v1.Task, service string) []v1.Task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t v1.Task) bool { return t.Spec.Service != service })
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

// dockerIn returns the arguments that run the docker client in a task.
func dockerIn(task v1.Task, args ...string) []string {
	return append([]string{"exec", task.Metadata.Name, "--", "/docker"}, args...)
}

func TestDockerSocketInATask(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m, w := c.machine("m"), c.machine("w")
	m.StartManager()
	m.AwaitNodes(v1.NodeReady, "m")
	w.Join(m)
	m.AwaitNodes(v1.NodeReady, "m", "w")
	m.bePatient()
	m.ImportImage(m)
	m.importWithRunLink()
	volumes := m.mountsOfProgram("docker", "docker/usr/bin/docker")
	shop := composeFile(t, shopWithClients, volumes, "first")
	m.checkRefusal("warrenctl cluster set docker-socket=shop-locked", "", "apply", "-f", shop)
	m.Ctl("cluster", "set", "docker-socket=shop-locked", "docker-socket=shop-moved")
	m.Ctl("apply", "-f", shop)
	m.Ctl("apply", "-f", composeFile(t, "name: blog\nservices: {web: {image: 'warren.io/hello:1'}}"))
	tasks := m.awaitTasks(5, "m", "w")
	clients := append(tasksOfService(tasks, "shop-locked"), tasksOfService(tasks, "shop-moved")...)
	onWorker := tasksOn(clients, "w")[0]

	for _, task := range clients {
		if out := m.Ctl(dockerIn(task, "ps")...); !strings.Contains(out, "shop-web-1") || strings.Contains(out, "blog") {
			t.Errorf("%s sees:\n%s", task.Metadata.Name, out)
		}
		m.checkRefusal("No such container", "", dockerIn(task, "logs", "blog-web-1")...)
		m.checkRefusal("read-only", "", dockerIn(task, "stop", "shop-web-1")...)
		m.awaitOutput("listening", dockerIn(task, "logs", "shop-web-1")...)
	}

	long := strings.Repeat("long ", 2000)
	m.Ctl("apply", "-f", composeFile(t, shopWithClients, volumes, long))
	var labels map[string]string
	out := m.awaitOutput(long, dockerIn(onWorker, "inspect", "--format", "{{json .Config.Labels}}", "shop-web-1")...)
	c.succeed(json.Unmarshal([]byte(out), &labels))
	if _, hasEmpty := labels["empty"]; !hasEmpty || labels["caddy.@api[0] path"] != "größe" {
		t.Errorf("the labels are %.40q", labels)
	}

	for range 2 { // the second warren replaces what the first has mounted
		c.killWarren(m, w)
		m.Start("run")
		w.Start("run")
		for _, task := range clients {
			m.awaitOutput("shop-web-1", dockerIn(task, "ps")...)
		}
	}
	c.checkUntouched("after new labels and restarts of warren", tasks, m.awaitTasks(5, "m", "w"))

	m.Ctl("cluster", "set", "docker-socket=shop-locked:all")
	m.awaitOutput("blog-web-1", dockerIn(onWorker, "ps")...)
	m.awaitOutput("listening", dockerIn(onWorker, "logs", "blog-web-1")...)
	onWorker = m.testLimitedOperatorGainsNothing(onWorker)

	m.Ctl("cluster", "set", "docker-socket=shop-locked")
	follow, seen, ended := w.Command(t.Context(), artifacts.Warrenctl, dockerIn(onWorker, "logs", "-f", "shop-web-1")...), &text{}, make(chan error, 1)
	follow.Stdout, follow.Stderr = seen, seen
	c.succeed(follow.Start())
	go func() { ended <- follow.Wait() }()
	c.Await("the stream has begun", func() bool { return strings.Contains(seen.String(), "listening") })
	if len(ended) > 0 {
		t.Fatalf("the stream has ended by itself: %s", seen)
	}
	m.Ctl("cluster", "unset", "docker-socket=shop-locked")
	c.Await("the stream has ended", func() bool { return len(ended) > 0 })
	m.checkRefusal("cluster set docker-socket=shop-locked", "", dockerIn(onWorker, "ps")...)
	m.awaitOutput("cannot use its Docker socket", "why", "service/shop-locked")

	c.killWarren(m)
	if out, _, err := w.Try(dockerIn(onWorker, "ps")...); err == nil {
		t.Errorf("without a manager, the socket answers:\n%s", out)
	}
}

// testLimitedOperatorGainsNothing has an operator of the project shop try a service that sees all projects.
// It returns the task that has replaced the given one, since the invitation confines the project.
func (m *machine) testLimitedOperatorGainsNothing(task v1.Task) v1.Task {
	o := newOffice(m)
	o.Ctl(o.login("sam", o.token("--role", "operator", "--project", "shop"))...)
	m.Await("the task is replaced", func() bool {
		all := tasksOn(tasksOfService(m.readyTasks(), task.Spec.Service), task.Spec.Node)
		isDone := len(all) == 1 && slices.Contains(all[0].Spec.Capabilities.Drop, "NET_RAW")
		if isDone {
			task = all[0]
		}
		return isDone
	})
	const project = `{apiVersion: warren.io/v1, kind: Project, metadata: {name: shop},
  spec: {grants: {allow: [%s], hostPaths: [/], images: [linked]}}}`
	m.Apply(fmt.Sprintf(project, ""))
	o.checkRefusal("DockerSocket", "", o.as("sam", dockerIn(task, "ps")...)...)
	m.Apply(fmt.Sprintf(project, v1.GrantDockerSocket))
	o.checkRefusal("may not see all projects", "", o.as("sam", dockerIn(task, "ps")...)...)
	m.Ctl("cluster", "set", "docker-socket="+task.Spec.Service)
	if out := m.awaitOutput("shop-web-1", o.as("sam", dockerIn(task, "ps")...)...); strings.Contains(out, "blog") {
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

// throughTraefik returns the environment of the task that answers for a site.
func (m *machine) throughTraefik(ctx context.Context, site string) (string, error) {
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

func TestTraefikInATask(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	m1, m2, m3, w := c.machine("m1"), c.machine("m2"), c.machine("m3"), c.machine("w")
	m1.StartManager()
	m1.AwaitNodes(v1.NodeReady, "m1")
	m2.JoinAsManager(m1)
	m3.JoinAsManager(m1)
	w.Join(m1)
	leader := c.awaitQuorum(m1, m1, m2, m3)
	m1.AwaitNodes(v1.NodeReady, "m1", "m2", "m3", "w")
	m1.bePatient()
	m1.ImportImage(m1)
	m1.Ctl("cluster", "set", "docker-socket=edge-traefik:all")
	m1.Ctl("apply", "--wait", "-f", composeFile(t, edgeWithTraefik, m1.mountsOfProgram("traefik", "traefik/bin/traefik")))
	traefik := m1.awaitTasks(1, "w")
	t.Cleanup(func() {
		if t.Failed() {
			out, errs, _ := w.Try("logs", traefik[0].Metadata.Name)
			t.Logf("Traefik: %s%s", out, errs)
		}
	})
	deploy := func(at *machine, site string, version int) {
		t.Helper()
		at.Ctl("apply", "--wait", "-f", composeFile(t, siteBehindTraefik, site, version))
		c.Await(fmt.Sprint("Traefik serves version ", version, " of ", site), func() bool {
			env, _ := w.throughTraefik(t.Context(), site)
			return strings.Contains(env, fmt.Sprint("VERSION=", version))
		})
	}
	deploy(m1, "shop", 1)

	var served atomic.Int64
	load, stop := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	defer func() { stop(); <-stopped }()
	go func() {
		defer close(stopped)
		for tick := time.Tick(20 * time.Millisecond); load.Err() == nil; <-tick {
			if _, err := w.throughTraefik(load, "shop"); err != nil && load.Err() == nil {
				t.Errorf("%s: request %d: %v", time.Now().Format(time.StampMilli), served.Load(), err)
			}
			served.Add(1)
		}
	}()
	keepServing := func(when string) {
		t.Helper()
		t.Logf("%s: %s", time.Now().Format(time.StampMilli), when)
		before := served.Load()
		c.Await("Traefik serves "+when, func() bool { return served.Load() > before+200 }) // it takes a new configuration every 2 s
	}
	deploy(m1, "shop", 2)
	keepServing("after an update")

	others := slices.DeleteFunc([]*machine{m1, m2, m3}, func(m *machine) bool { return m == leader })
	c.killWarren(leader)
	keepServing("without the leader")
	c.awaitQuorum(others[0], others...)
	deploy(others[0], "blog", 1)

	c.killWarren(w)
	keepServing("without its node's warren")
	w.Start("run")
	deploy(others[0], "wiki", 1)
	deploy(others[0], "shop", 3)
	keepServing("after another update")

	c.killWarren(others...)
	keepServing("without any manager")
	for _, m := range others {
		m.Start("run")
	}
	c.awaitQuorum(others[0], others...)
	keepServing("after the managers have returned")
	c.checkUntouched("in the end", traefik, others[0].readyTasks())
	t.Logf("%d requests", served.Load())
}
