//go:build e2e

package compose

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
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
	// up and down are the commands of those names. in returns the command that runs a program in a replica of a service.
	up, down []string
	in       func(service string, replica int) []string
}

func (p *platform) files() []string {
	return []string{"-f", filepath.Join(p.dir, "compose.yaml"), "--env-file", filepath.Join(p.dir, "site.env")}
}

func (p *platform) must(command ...string) {
	p.T.Helper()
	if out, errs, err := p.Run("", command[0], command[1:]...); err != nil {
		p.T.Fatalf("%s: %q: %v\n%s%s", p.Name, command, err, out, errs)
	}
}

// build runs a script that makes something in .build, and returns the path of that.
func build(t *testing.T, script, made string) string {
	t.Helper()
	if out, err := exec.Command("../../hack/" + script).CombinedOutput(); err != nil {
		t.Fatalf("hack/%s: %v\n%s", script, err, out)
	}
	path, err := filepath.Abs("../../.build/" + made)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// useDocker starts Debian's Docker on the machine, with all its files in the directories of that.
func (p *platform) useDocker(image string) {
	usr, program := build(p.T, "docker", "docker/usr"), build(p.T, "docker-compose", "docker-compose/bin/docker-compose")
	home := p.T.TempDir()
	socket, config := "unix://"+filepath.Join(home, "docker.sock"), filepath.Join(home, "daemon.json")
	write(p.T, config, fmt.Sprintf(`{"deprecated-key-path": %q}`, filepath.Join(home, "key.json")))
	p.Env = []string{"HOME=" + home, "DOCKER_HOST=" + socket, "PATH=" + usr + "/sbin:" + usr + "/bin:" + os.Getenv("PATH") + ":/usr/sbin"}
	log, err := os.Create(p.LogFile)
	if err != nil {
		p.T.Fatal(err)
	}
	defer log.Close()
	engine := p.Command(context.Background(), usr+"/sbin/dockerd", "--config-file", config, "--data-root", p.DataDir, "--exec-root", p.RunDir,
		"--pidfile", filepath.Join(home, "pid"), "--host", socket, "--cgroup-parent", "/warren-"+p.Instance)
	engine.Env, engine.Stdout, engine.Stderr = append(engine.Env, p.Env...), log, log
	if err := engine.Start(); err != nil {
		p.T.Fatal(err)
	}
	p.T.Cleanup(func() {
		_ = engine.Process.Signal(syscall.SIGTERM)
		_ = engine.Wait()
	})
	p.Await("docker answers", func() bool { _, _, err := p.Run("", "docker", "version"); return err == nil })
	p.must("docker", "load", "-i", image)
	compose := func(args ...string) []string { return append(append([]string{program}, p.files()...), args...) }
	p.up, p.down = compose("up", "-d"), compose("down")
	p.in = func(service string, replica int) []string {
		return compose("exec", "-T", "--index", strconv.Itoa(replica), service)
	}
}

// useWarren starts a cluster of one node on the machine.
func (p *platform) useWarren(image, allowed string) {
	p.StartManager("--allow-host-path", allowed)
	p.AwaitNodes(v1.NodeReady, p.Name)
	p.Ctl("image", "import", image)
	ctl := p.Binary("warrenctl")
	p.up, p.down = append([]string{ctl, "apply", "--wait"}, p.files()...), append([]string{ctl, "delete"}, p.files()...)
	p.in = func(service string, replica int) []string {
		var tasks struct{ Items []v1.Task }
		_, body := p.Get("/v1/tasks")
		_ = json.Unmarshal([]byte(body), &tasks) // the command fails without a task
		for _, t := range tasks.Items {
			if t.Spec.Service == "my-shop-"+strings.ReplaceAll(service, "_", "-") && t.Spec.Slot == replica && t.Metadata.Deleted.IsZero() {
				return []string{ctl, "exec", t.Metadata.Name, "--"}
			}
		}
		return []string{"false"}
	}
}
