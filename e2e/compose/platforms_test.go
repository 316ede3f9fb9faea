//go:build e2e

package compose

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// platform is a machine with a copy of the project, and what runs it there.
type platform struct {
	*harness.Node
	dir string
	// project is the name of the project in the cluster. Default: that of testdata/shop.txtar.
	project string
	// up and down are the commands of those names. in returns the command that runs a program in a replica of a service.
	up, down []string
	in       func(service string, replica int) []string
	// validate is the command that prints the notes which up only counts. Docker has none.
	validate []string
	// boot starts the engine, and shutDown ends it with all that it runs, as the machine's init system would.
	boot, shutDown func()
}

// chosenEngine returns the name of the platform for tests that need only one.
func chosenEngine() string {
	if os.Getenv("ENGINE") == "docker" {
		return "docker"
	}
	return "warren"
}

func (p *platform) files() []string {
	return []string{"-f", filepath.Join(p.dir, "compose.yaml"), "--env-file", filepath.Join(p.dir, "site.env")}
}

// must runs a command on the machine, and returns what it printed.
func (p *platform) must(command ...string) string {
	p.T.Helper()
	return harness.Run(p.T, p.Program(command[0], command[1:]...)).Must().Text()
}

// build runs a script that makes something in .build, and returns the path of that.
func build(t *testing.T, script, made string) string {
	t.Helper()
	harness.Local(t, script).Must()
	path, err := filepath.Abs("../../.build/" + made)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// useDocker starts Debian's Docker on the machine, with all its files in the directories of that.
func (p *platform) useDocker(image string) {
	usr := build(p.T, "../../hack/fixtures/docker", "docker/usr")
	program := build(p.T, "../../hack/fixtures/docker-compose", "docker-compose/bin/docker-compose")
	home := p.T.TempDir()
	socket, config := "unix://"+filepath.Join(home, "docker.sock"), filepath.Join(home, "daemon.json")
	write(p.T, config, "{}") // in place of the machine's
	p.Env = []string{"HOME=" + home, "DOCKER_HOST=" + socket, "PATH=" + usr + "/sbin:" + usr + "/bin:" + os.Getenv("PATH") + ":/usr/sbin"}
	var engine *harness.Process
	machine := p.T // a subtest may boot it
	p.boot = func() {
		cmd := p.Command(context.Background(), usr+"/sbin/dockerd", "--config-file", config, "--data-root", p.DataDir,
			"--exec-root", p.RunDir, "--pidfile", filepath.Join(home, "pid"), "--host", socket,
			"--cgroup-parent", "/warren-"+p.Instance,
			"--default-cgroupns-mode", "private") // the default with cgroup v2
		cmd.Env = append(cmd.Env, p.Env...)
		engine = harness.Begin(machine, cmd)
		machine.Cleanup(func() { engine.Stop(syscall.SIGTERM) })
		p.Await("docker answers", func() bool { return p.Run("", "docker", "version").OK() })
	}
	p.boot()
	if image != "" {
		p.must("docker", "load", "-i", image)
	}
	compose := func(args ...string) []string { return append(append([]string{program}, p.files()...), args...) }
	p.up, p.down = compose("up", "-d"), compose("down")
	p.shutDown = func() {
		p.must(compose("stop")...) // the engine alone knows no order, so a project's unit does this
		engine.Stop(syscall.SIGTERM)
	}
	p.in = func(service string, replica int) []string {
		return compose("exec", "-T", "--index", strconv.Itoa(replica), service)
	}
}

// useWarren starts a cluster of one node on the machine.
func (p *platform) useWarren(image, allowed string, flags ...string) {
	p.startWarren(append(flags, "--allow-host-path", allowed)...)
	p.must(p.Binary("warrenctl"), "image", "import", image)
}

func (p *platform) startWarren(flags ...string) {
	p.boot = func() {
		p.StartManager(flags...)
		p.AwaitNodes(v1.NodeReady, p.Name)
	}
	p.shutDown = func() { p.must(p.Binary("warren"), "stop", "--tasks") }
	p.boot()
	ctl := p.Binary("warrenctl")
	p.up, p.down = append([]string{ctl, "apply", "--wait"}, p.files()...), append([]string{ctl, "delete"}, p.files()...)
	p.validate = append([]string{ctl, "validate"}, p.files()...)
	p.in = func(service string, replica int) []string {
		service = cmp.Or(p.project, "my-shop") + "-" + strings.ReplaceAll(service, "_", "-")
		for _, t := range p.CurrentTasks(service) {
			if t.Spec.Slot == replica {
				return []string{ctl, "exec", t.Metadata.Name, "--"}
			}
		}
		return []string{"false"}
	}
}
