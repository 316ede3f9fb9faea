//go:build e2e

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const edgeWithCaddy = `name: edge
networks: {default: {name: proxy}}
services:
  caddy:
    image: linked:1
    hostname: gate
    entrypoint: [/caddy, docker-proxy]
    environment: [HOME=/run]
    healthcheck: {disable: true}
    ports: ["8000:80"]
    deploy: {placement: {constraints: [node.role == worker]}}
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro" %s]
`

// siteBehindCaddy takes the names of the service and the site, the version, the port of the check, and the update.
const siteBehindCaddy = `apiVersion: warren.io/v1
kind: Service
metadata:
  name: %s
  annotations: {caddy: "http://%s.test", caddy.reverse_proxy: "{{upstreams 8080}}"}
spec:
  image: warren.io/hello:1
  replicas: 2
  networks: [proxy]
  ports: [{port: 8080}]
  env: {VERSION: %s}
  readiness: {tcp: {port: %d}}
  placement: {constraints: [node.role == worker]}
  update: {%s}
`

func TestCaddyDockerProxyInATask(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m, w := c.Add("m"), c.Add("w")
	m.StartCluster(w)
	bePatient(m)
	m.ImportImage(m)
	importWithRunLink(m)
	m.Ctl("cluster", "set", "docker-socket=edge-caddy:all")
	m.Ctl("apply", "--wait", "-f", composeFile(t, edgeWithCaddy, mountsOfProgram(m, "caddy-docker-proxy", "caddy-docker-proxy/caddy")))
	caddy := m.AwaitTasks(1, "w")
	showLogAtFailure(w, caddy[0])
	deploy := func(site, version, update string, flags ...string) {
		t.Helper()
		m.Apply(fmt.Sprintf(siteBehindCaddy, site, site, version, 8080, update), flags...)
		c.Await("Caddy serves version "+version+" of "+site, func() bool {
			env, _ := throughProxy(t.Context(), w, site)
			return strings.Contains(env, "VERSION="+version)
		})
	}
	deploy("shop", "first", "", "--wait")
	// At each reload, Caddy closes the connections whose request it has not read yet. A wrong route is a 502.
	visitors := visit(w, "shop", io.EOF, syscall.ECONNRESET)
	defer visitors.stop()

	visitors.forbidden.Store(regexp.MustCompile("VERSION=unready"))
	m.Apply(fmt.Sprintf(siteBehindCaddy, "unready", "shop", "unready", 1, ""))
	c.Await("it runs", func() bool {
		return slices.ContainsFunc(m.Tasks("unready"), func(task v1.Task) bool { return task.Status.PID != 0 })
	})
	visitors.await(120, "beside a task that is not ready")
	deploy("shop", "blue", "", "--wait")
	visitors.await(120, "after an update")
	deploy("shop", "green", "strategy: BlueGreen, standby: 1h")
	visitors.forbidden.Store(regexp.MustCompile("VERSION=(unready|blue)"))
	visitors.await(120, "beside the standby")

	const pastTheNextList = 1750 // Caddy lists every 30 s
	w.KillWarren()
	visitors.await(pastTheNextList, "without its node's warren")
	w.Start("run")
	deploy("blog", "first", "")
	m.KillWarren()
	visitors.await(pastTheNextList, "without a manager")
	m.Start("run")
	m.AwaitReady()
	deploy("wiki", "first", "")
	c.CheckUntouched("in the end", caddy, m.ReadyTasks())
}

const prometheusWithDockerDiscovery = `name: media
services:
  web:
    image: warren.io/hello:1
    environment: [VERSION=%d]
    expose: ["8080"]
    labels: {scrape: "true"}
  prometheus:
    image: linked:1
    entrypoint: [/prometheus, --config.file=/prometheus.yml, --storage.tsdb.path=/run/data]
    healthcheck: {disable: true}
    ports: ["9090:9090"]
    configs: [{source: prometheus, target: /prometheus.yml}]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro" %s]
configs:
  prometheus:
    content: |
      global: {scrape_interval: 1s}
      scrape_configs:
      - job_name: docker
        docker_sd_configs:
        - {host: "unix:///var/run/docker.sock", refresh_interval: 2s, filters: [{name: label, values: [scrape]}]}
        relabel_configs:
        - {source_labels: [__meta_docker_container_label_io_warren_task], target_label: task}
`

func TestPrometheusDiscoversContainers(t *testing.T) {
	t.Parallel()
	c := harness.New(t)
	m := c.Add("m")
	m.StartCluster()
	m.ImportImage(m)
	importWithRunLink(m)
	m.Ctl("cluster", "set", "docker-socket=media-prometheus")
	volumes, p := mountsOfProgram(m, "prometheus", "prometheus/usr/bin/prometheus"), prometheus{Node: m}
	deploy := func(version int) {
		m.Ctl("apply", "--wait", "-f", composeFile(t, prometheusWithDockerDiscovery, version, volumes))
		task := m.AwaitTask("media-web", "is ready", func(task v1.Task) bool { return task.Status.Ready && task.Metadata.Deleted.IsZero() })
		p.await("hello_up", "task", task.Metadata.Name)
	}
	deploy(1)
	before := m.CurrentTasks("media-prometheus")
	showLogAtFailure(m, before[0])
	deploy(2)
	m.KillWarren()
	m.Start("run")
	m.AwaitReady()
	deploy(3)
	c.CheckUntouched("in the end", before, m.ReadyTasks())
}

const gateToItsNode = `name: gate
services:
  app:
    image: warren.io/hello:1
    extra_hosts: ["host.docker.internal:host-gateway"]
    x-warren: {egress: {allow: [{to: host.docker.internal, ports: [7440]}]}}
`

func TestRuleForTheNameOfTheNode(t *testing.T) {
	t.Parallel()
	m := harness.New(t).Add("m")
	m.StartCluster()
	m.ImportImage(m)
	m.Ctl("apply", "--wait", "-f", composeFile(t, gateToItsNode))
	for port, want := range map[string]bool{":7440": true, ":7441": false} {
		m.Serve(port, http.NotFoundHandler())
		says := m.Try("network", "reach", "gate-app", "host.docker.internal"+port)
		does := m.Try("exec", "service/gate-app", "--", "/hello", "-exit", "0", "-connect", "host.docker.internal"+port)
		if says.OK() != want || does.OK() != want {
			t.Errorf("%s: want %v, but reach says %s\nand the task %s", port, want, says, does)
		}
	}
}

func TestPageBesideAProxyAtPort80(t *testing.T) {
	t.Parallel()
	m := harness.New(t).Add("m")
	m.StartCluster()
	m.ImportImage(m)
	m.Ctl("apply", "--wait", "-f", composeFile(t, `{name: edge, services: {proxy: {image: "warren.io/hello:1", ports: ["80:8080"]}}}`))
	address := m.Address.Addr().String()
	m.Ctl("ui", "--publish", address)
	for _, url := range []string{"https://" + address + "/", "http://" + address + "/healthz"} {
		m.Run("", "curl", "--fail", "--silent", "--show-error", "--insecure", "--noproxy", "*", url).Must()
	}
}
