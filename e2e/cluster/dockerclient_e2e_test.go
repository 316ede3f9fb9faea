//go:build e2e

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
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
	*machine
	docker string
}

// begin starts a program that goes on, and returns what reads all that it has printed.
func (l laptop) begin(program string, args ...string) (printed func() string) {
	file, err := os.Create(filepath.Join(l.T.TempDir(), "out"))
	if err != nil {
		l.T.Fatal(err)
	}
	cmd := l.Program(program, args...)
	cmd.Stdout, cmd.Stderr = file, file
	if err := cmd.Start(); err != nil {
		l.T.Fatal(err)
	}
	printed = func() string { text, _ := os.ReadFile(file.Name()); return string(text) }
	l.T.Cleanup(func() {
		_, _, _ = cmd.Process.Kill(), cmd.Wait(), file.Close()
		if l.T.Failed() {
			l.T.Logf("%q printed:\n%s", args, printed())
		}
	})
	return printed
}

// await runs docker until its output matches a pattern.
func (l laptop) await(pattern string, args ...string) (out string) {
	l.T.Helper()
	errs, hasMatched := "", false
	defer func() {
		if !hasMatched {
			l.T.Logf("docker %q printed:\n%s%s", args, out[:min(len(out), 2000)], errs)
		}
	}()
	l.Await("docker prints "+pattern, func() bool {
		out, errs, _ = l.Run("", l.docker, args...)
		hasMatched = regexp.MustCompile(pattern).MatchString(out + errs)
		return hasMatched
	})
	return out
}

// readAll tries each reading command, and returns the ID of the first replica.
func (l laptop) readAll() string {
	l.T.Helper()
	l.await(`^(shop-web-[12] Up .* \(healthy\)\n){2}$`, "ps", "--all", "--filter", "label=role=front", "--format", "{{.Names}} {{.Status}}")
	l.await(`(?s)"Name": "/shop-web-2".*"PASSWORD=\(hidden\)".*"IPAddress": "10\.`, "inspect", "shop-web-2")
	l.await(`(?m)^\d{4}-.{24}Z hello: listening`, "logs", "--timestamps", "--since", "1h", "shop-web-1")
	l.await(`^(shop-web-[12] [\d.]+% [1-9][\d.]*[KM]iB / [1-9].* [1-9]\d*\n){2}$`,
		"stats", "--no-stream", "--format", "{{.Name}} {{.CPUPerc}} {{.MemUsage}} {{.PIDs}}")
	l.await(`shop-default +bridge`, "network", "ls")
	l.await(`^Warren 2\n`, "info", "--format", "{{.OperatingSystem}} {{.ContainersRunning}}")
	l.await(`Server: Warren`, "version")
	if _, errs, err := l.Run("", l.docker, "rm", "--force", "shop-web-1"); err == nil || !strings.Contains(errs, "socket is read-only") {
		l.T.Errorf("docker rm: %v\n%s", err, errs)
	}
	return strings.TrimSpace(l.await(`^[0-9a-f]{64}\n$`, "inspect", "--format", "{{.Id}}", "shop-web-1"))
}

// TestDockerClient reads a cluster with docker on another machine, through an update and the loss of the leader.
func TestDockerClient(t *testing.T) {
	t.Parallel()
	if out, err := exec.Command("../../hack/fixtures/docker").CombinedOutput(); err != nil {
		t.Fatalf("hack/fixtures/docker: %v\n%s", err, out)
	}
	c := newCluster(t)
	managers := []*machine{c.machine("m1"), c.machine("m2"), c.machine("m3")}
	m1, home := managers[0], t.TempDir()
	m1.StartManager()
	m1.AwaitNodes(v1.NodeReady, "m1")
	m1.bePatient()
	managers[1].JoinAsManager(m1)
	managers[2].JoinAsManager(m1)
	c.awaitQuorum(m1, managers...)
	m1.AwaitNodes(v1.NodeReady, "m2", "m3")
	m1.ImportImage(m1)
	m1.Apply(fmt.Sprintf(dockerClientProject, 1), "--wait")

	docker, err := filepath.Abs("../../.build/docker/usr/bin/docker")
	c.succeed(err)
	l, socket := laptop{c.machine("laptop"), docker}, filepath.Join(home, "sockets", "site.sock")
	l.Env = []string{"WARREN_CONFIG=" + home + "/config.yaml", "DOCKER_CONFIG=" + home, "DOCKER_HOST=unix://" + socket}
	token := strings.TrimSpace(m1.Ctl("token", "create", "--role", "viewer", "--user", "anna"))
	l.Ctl("login", m1.APIAddress(), "--token", token, "--context", "site")
	l.Env = append(l.Env, "WARREN_CONTEXT=site")
	printed := l.begin(l.Binary("warrenctl"), "docker-socket")
	c.Await("the socket is there", func() bool { return printed() == "export DOCKER_HOST=unix://"+socket+"\n" })
	if dir, err := os.Stat(filepath.Dir(socket)); err != nil || dir.Mode().Perm() != 0o700 {
		t.Errorf("the directory of the socket: %v, %v", dir, err)
	}
	if _, errs, err := l.Try("docker-socket"); err == nil || !strings.Contains(errs, "another warrenctl docker-socket") {
		t.Errorf("a second socket: %v\n%s", err, errs)
	}

	toBuild := filepath.Join(home, "compose.yaml")
	c.succeed(os.WriteFile(toBuild, []byte("name: app\nservices: {web: {build: .}}"), 0o600))
	if _, errs, _ := l.Try("diff", "-f", toBuild, "--build", "--builder", docker); !strings.Contains(errs, "points at Warren's own socket") {
		t.Errorf("a build at the socket:\n%s", errs)
	}

	update := func(at *machine, version int) {
		old := l.readAll()
		events := l.begin(docker, "events", "--since", "1h", "--format", "{{.ID}} {{.Action}}")
		logs := l.begin(docker, "logs", "--follow", "shop-web-1")
		c.Await("the streams have begun", func() bool { return strings.Contains(events(), old) && logs() != "" })
		at.Apply(fmt.Sprintf(dockerClientProject, version), "--wait")
		next := l.readAll()
		story := regexp.MustCompile(fmt.Sprintf(`(?s)%[2]s create.*%[2]s start.*%[2]s health_status: healthy.*`+
			`%[1]s stop.*%[2]s rename.*%[1]s die.*%[1]s destroy`, old, next))
		c.Await("the events of the update", func() bool { return story.MatchString(events()) })
		c.Await("the last line of the old task", func() bool { return strings.Contains(logs(), "hello: stopping") })
	}
	update(m1, 2)

	leader, before := c.awaitQuorum(m1, managers...), l.readAll()
	others := slices.DeleteFunc(slices.Clone(managers), func(m *machine) bool { return m == leader })
	leader.KillWarren()
	c.awaitQuorum(others[0], others...)
	l.await("^"+before, "inspect", "--format", "{{.Id}}", "shop-web-1")
	leader.Start("run")
	c.awaitQuorum(others[0], managers...)
	update(others[0], 3)

	events := l.begin(docker, "events", "--since", "1h")
	c.Await("the stream has begun", func() bool { return events() != "" })
	others[0].Ctl("delete", "user/anna")
	c.Await("the stream has ended", func() bool { return strings.Contains(events(), "unexpected EOF") })
	l.await("anna is no longer a user", "ps")
}
