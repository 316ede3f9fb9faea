package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"warren.io/warren/e2e/testbed"
)

// docker is where hack/fixtures/docker unpacks Debian's packages.
const docker = ".build/docker/usr"

// containerdConfig leaves out the plugin for Kubernetes, as dockerd does for a containerd of its own, and the one that writes to /opt.
const containerdConfig = `version = 2
root = %q
state = %q
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
grpc.address = %q
`

// dockerdConfig publishes ports by the kernel alone, which saves a process for each.
const dockerdConfig = `{"userland-proxy": false}`

// dockerd is a Docker engine. Its containers are in a cgroup that the testbed removes.
//
// containerd runs beside dockerd, as it does with Debian's units. One that dockerd has started is killed with it, and until init has
// reaped it the next dockerd takes it for alive and waits for it in vain.
type dockerd struct {
	daemons
	api endpoint
}

// installDocker puts the engine on a host, with those programs that it needs to run tasks.
func installDocker(ctx context.Context, h *testbed.Host) dockerd {
	must(output(exec.CommandContext(ctx, "hack/fixtures/docker")))
	d := dockerd{daemons: daemons{&node{host: h}}}
	d.api = endpoint{h, "unix", d.runFile("docker.sock")}
	d.install(docker+"/sbin/dockerd", docker+"/sbin/runc", docker+"/bin/containerd", docker+"/bin/containerd-shim-runc-v2")
	config := fmt.Appendf(nil, containerdConfig, filepath.Join(h.DataDir, "containerd"), d.runFile("containerd"), d.runFile("containerd.sock"))
	check(os.WriteFile(d.file("containerd.toml"), config, 0o600),
		os.WriteFile(d.file("daemon.json"), []byte(dockerdConfig), 0o600))
	return d
}

func (d dockerd) startContainerd(ctx context.Context) {
	up := func() error { _, err := os.Stat(d.runFile("containerd.sock")); return err }
	d.spawn(ctx, up, "containerd", "--config", d.file("containerd.toml"))
}

// startDockerd waits until dockerd answers. After a kill it first stops all containers.
func (d dockerd) startDockerd(ctx context.Context) (pid int, ended chan struct{}) {
	up := func() error { return d.api.call(ctx, http.MethodGet, "/_ping", nil, nil) }
	return d.spawn(ctx, up, "dockerd", "--config-file", d.file("daemon.json"), "--containerd", d.runFile("containerd.sock"),
		"--data-root", filepath.Join(d.host.DataDir, "docker"), "--exec-root", d.runFile("docker"), "--pidfile", d.runFile("docker.pid"),
		"--host", "unix://"+d.api.address, "--cgroup-parent", "/warren-"+d.host.Instance)
}

func (d dockerd) version(ctx context.Context) string {
	var engine struct{ Version string }
	check(d.api.call(ctx, http.MethodGet, "/version", nil, &engine))
	version, _, _ := strings.Cut(engine.Version, "+") // Debian's suffix
	return version
}

// loadImage gives the engine the demo image.
func (d dockerd) loadImage(ctx context.Context) {
	image := d.file("hello.tar")
	must(output(exec.CommandContext(ctx, "go", "run", "./hack/hello/pack", "-docker", "-o", image)))
	f := must(os.Open(image))
	defer f.Close()
	must(d.api.read(ctx, http.MethodPost, "/images/load", f))
}

// awaitEvents calls change and waits for an event of each container of a workload. Polling instead would keep dockerd busy with lists,
// which Warren is spared by a watch.
func (d dockerd) awaitEvents(ctx context.Context, w workload, action string, change func() error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	kind, _, _ := strings.Cut(action, ":")
	now := time.Now()
	query := url.Values{"filters": {fmt.Sprintf(`{"type": ["container"], "event": [%q]}`, kind)},
		"since": {fmt.Sprintf("%d.%09d", now.Unix(), now.Nanosecond())}} // dockerd answers before it subscribes
	stream := must(d.api.open(ctx, http.MethodGet, "/events?"+query.Encode(), nil)).Body
	defer stream.Close()
	check(change())
	for events, seen := json.NewDecoder(stream), 0; seen < w.replicas; {
		var e struct{ Action string }
		if err := events.Decode(&e); err != nil {
			check(fmt.Errorf("%s: %q of %d containers of %d: %w\n%s", d.host.Name, action, seen, w.replicas, err, logTail(d.host)))
		}
		if e.Action == action {
			seen++
		}
	}
}

// logs returns what the running containers have printed.
func (d dockerd) logs(ctx context.Context, _ workload) string {
	var containers []struct{ ID string }
	check(d.api.call(ctx, http.MethodGet, "/containers/json", nil, &containers))
	var all strings.Builder
	for _, c := range containers {
		all.Write(must(d.api.read(ctx, http.MethodGet, "/containers/"+c.ID+"/logs?stdout=1", nil)))
	}
	return all.String()
}
