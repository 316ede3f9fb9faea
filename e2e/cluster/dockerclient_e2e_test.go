//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const dockerClientProject = `name: shop
services:
  web:
    image: warren.io/hello:1
    command: [-lines, "2", -stderr]
    environment: {PASSWORD: s3cr3t, VERSION: "%d"}
    labels: {role: front}
    healthcheck: {test: [CMD, /hello, -ask, "8080"], interval: 1s, timeout: 20s, start_period: 30s}
    deploy: {replicas: 2, update_config: {order: start-first}}
`

// laptop is Debian's docker client, with the socket of warrenctl docker-socket.
type laptop struct {
	*harness.Node
	docker string
}

// await runs docker until its output matches a pattern.
func (l laptop) await(pattern string, args ...string) (out string) {
	l.T.Helper()
	l.AwaitSeeing("docker prints "+pattern, func() (string, bool) {
		r := l.Run("", l.docker, args...)
		out = r.Out
		return r.String(), regexp.MustCompile(pattern).MatchString(r.Text())
	})
	return out
}

// readAll tries each reading command, and returns the ID of the first replica.
func (l laptop) readAll() string {
	l.T.Helper()
	l.await(`^(shop-web-[12] Up .* \(healthy\)\n){2}$`, "ps", "--all", "--filter", "label=role=front", "--format", "{{.Names}} {{.Status}}")
	l.await(`(?s)"Name": "/shop-web-2".*"PASSWORD=s3cr3t".*"IPAddress": "10\.`, "inspect", "shop-web-2")
	l.await(`(?m)^\d{4}-.{24}Z hello: listening`, "logs", "--timestamps", "--since", "1h", "shop-web-1")
	l.await(`^(shop-web-[12] [\d.]+% [1-9][\d.]*[KM]iB / [1-9].* [1-9]\d*\n){2}$`,
		"stats", "--no-stream", "--format", "{{.Name}} {{.CPUPerc}} {{.MemUsage}} {{.PIDs}}")
	l.await(`shop-default +bridge`, "network", "ls")
	l.await(`^Warren 2\n`, "info", "--format", "{{.OperatingSystem}} {{.ContainersRunning}}")
	l.await(`Server: Warren`, "version")
	if r := l.Run("", l.docker, "rm", "--force", "shop-web-1"); r.OK() || !strings.Contains(r.Stderr, "socket is read-only") {
		l.T.Errorf("docker rm: %v", r)
	}
	return strings.TrimSpace(l.await(`^[0-9a-f]{64}\n$`, "inspect", "--format", "{{.Id}}", "shop-web-1"))
}

// TestDockerClient reads a cluster with docker on another machine, through an update and the loss of the leader.
func TestDockerClient(t *testing.T) {
	t.Parallel()
	harness.Local(t, "../../hack/fixtures/docker").Must()
	c := harness.New(t)
	managers := []*harness.Node{c.Add("m1"), c.Add("m2"), c.Add("m3")}
	m1, home := managers[0], t.TempDir()
	m1.StartCluster()
	bePatient(m1)
	managers[1].JoinAs("manager", m1)
	managers[2].JoinAs("manager", m1)
	m1.AwaitQuorum(managers...)
	m1.AwaitNodes(v1.NodeReady, "m2", "m3")
	m1.ImportImage(m1)
	m1.Apply(fmt.Sprintf(dockerClientProject, 1), "--wait")

	docker, err := filepath.Abs("../../.build/docker/usr/bin/docker")
	harness.Must(c.T, err)
	l, socket := laptop{c.Add("laptop"), docker}, filepath.Join(home, "sockets", "site.sock")
	l.Env = []string{"WARREN_CONFIG=" + home + "/config.yaml", "DOCKER_CONFIG=" + home, "DOCKER_HOST=unix://" + socket}
	token := strings.TrimSpace(m1.Ctl("token", "create", "--role", "viewer", "--user", "anna"))
	l.Ctl("login", m1.APIAddress(), "--token", token, "--context", "site")
	l.Env = append(l.Env, "WARREN_CONTEXT=site")
	printed := l.Begin("docker-socket").String
	c.Await("the socket is there", func() bool { return printed() == "export DOCKER_HOST=unix://"+socket+"\n" })
	if dir, err := os.Stat(filepath.Dir(socket)); err != nil || dir.Mode().Perm() != 0o700 {
		t.Errorf("the directory of the socket: %v, %v", dir, err)
	}
	if r := l.Try("docker-socket"); r.OK() || !strings.Contains(r.Stderr, "another warrenctl docker-socket") {
		t.Errorf("a second socket: %v", r)
	}

	toBuild := filepath.Join(home, "compose.yaml")
	harness.Must(c.T, os.WriteFile(toBuild, []byte("name: app\nservices: {web: {build: .}}"), 0o600))
	if errs := l.Try("diff", "-f", toBuild, "--build", "--builder", docker).Stderr; !strings.Contains(errs, "points at Warren's own socket") {
		t.Errorf("a build at the socket:\n%s", errs)
	}

	update := func(at *harness.Node, version int) {
		old := l.readAll()
		events := harness.Begin(l.T, l.Program(docker, "events", "--since", "1h", "--format", "{{.ID}} {{.Action}}")).String
		logs := harness.Begin(l.T, l.Program(docker, "logs", "--follow", "shop-web-1")).String
		c.Await("the streams have begun", func() bool { return strings.Contains(events(), old) && logs() != "" })
		at.Apply(fmt.Sprintf(dockerClientProject, version), "--wait")
		next := l.readAll()
		story := regexp.MustCompile(fmt.Sprintf(`(?s)%[2]s create.*%[2]s start.*%[2]s health_status: healthy.*`+
			`%[1]s stop.*%[2]s rename.*%[1]s die.*%[1]s destroy`, old, next))
		c.Await("the events of the update", func() bool { return story.MatchString(events()) })
		c.Await("the last line of the old task", func() bool { return strings.Contains(logs(), "hello: stopping") })
	}
	update(m1, 2)

	leader, before := m1.AwaitQuorum(managers...), l.readAll()
	others := slices.DeleteFunc(slices.Clone(managers), func(m *harness.Node) bool { return m == leader })
	leader.KillWarren()
	others[0].AwaitQuorum(others...)
	l.await("^"+before, "inspect", "--format", "{{.Id}}", "shop-web-1")
	leader.Start("run")
	others[0].AwaitQuorum(managers...)
	update(others[0], 3)

	events := harness.Begin(l.T, l.Program(docker, "events", "--since", "1h")).String
	c.Await("the stream has begun", func() bool { return events() != "" })
	others[0].Ctl("delete", "user/anna")
	c.Await("the stream has ended", func() bool { return strings.Contains(events(), "unexpected EOF") })
	l.await("anna is no longer a user", "ps")
}
