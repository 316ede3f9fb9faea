//go:build e2e

package compose

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/e2e/harness"
)

const socketProject = `name: my_shop
services:
  web_app:
    image: warren.io/hello:1
    entrypoint: [/hello]
    command: [-lines, "2", -stderr]
    environment: {PASSWORD: s3cr3t}
    labels: {traefik.enable: "true", "caddy_0.reverse_proxy": "{{upstreams 8080}}", empty: ""}
    ports: ["8081:80", "127.0.0.1:9000-9001:9000-9001/udp"]
    expose: ["7000/tcp"]
    networks: [front]
    volumes: [data:/data]
    healthcheck: {test: [CMD, /hello, -ask, "8080"], interval: 1s, timeout: 20s, start_period: 30s}
    hostname: web
    user: "1000"
    working_dir: /data
    stop_signal: SIGTERM
    restart: always
    mem_limit: 64m
    cpus: 0.5
    read_only: true
    cap_drop: [NET_RAW]
  once:
    image: warren.io/hello:1
    container_name: Migration
    entrypoint: [/hello]
    command: [-exit, "0"]
    networks: [front]
    healthcheck: {disable: true}
    hostname: once
    working_dir: /
    stop_signal: SIGTERM
    restart: "no"
networks: {front: {name: front}}
volumes: {data: {name: data}}
`

// socketDifferences has each field in which Warren's answer differs from that of Docker, by the reason. A * stands for
// any text. An empty value counts as a missing one. With a leading ~, both must have a value of the same type.
var socketDifferences = map[string]string{
	"each engine has its own IDs, addresses, times and counters": `~*.Id ~stats.id ~*.Created ~*.State.Pid ~*.State.StartedAt
		~*.State.FinishedAt ~list.*.Status ~*.NetworkID ~*.front.IPAddress ~*.front.Gateway ~*.IPPrefixLen ~*.config-hash
		~network.Containers.*.IPv4Address ~stats.read ~stats.preread ~stats.*.total_usage ~stats.*.system_cpu_usage
		~stats.memory_stats.usage ~stats.pids_stats.current stats.networks.eth0.?x_bytes stats.blkio_stats.*
		~event.id ~event.Actor.ID ~event.time ~event.timeNano ~info.ID ~info.SystemTime`,
	"Warren names an image by its manifest, and Docker 26 by its configuration": `~inspect.*.Image ~list.*.ImageID`,
	"variables and the commands of checks may have passwords":                   `~inspect.app.Config.Env.0 *.Config.Healthcheck.*`,
	"managers do not know the configuration of an image":                        `inspect.app.Config.Env.1 inspect.once.Config.Env.0 *.org.opencontainers.image.*`,
	"nodes report whether a task is ready, and not each check":                  `*.State.Health.Log.* *.ExecIDs.*`,
	"they describe the client that has made the project": `*.com.docker.compose.image *.com.docker.compose.project.* *.com.docker.compose.version
		*.com.docker.compose.depends_on`,
	"Warren adds them":              `*.io.warren.node *.io.warren.task`,
	"they are newer than Docker 26": `list.*.Health.Status network*.EnableIPv4 stats.os_type list.*.Aliases.*`,
	"they are files and settings of the engine on one machine": `inspect.*.Driver *.GraphDriver.* *.HostnamePath *.HostsPath *.LogPath
		*.ResolvConfPath *.SandboxID *.SandboxKey *.EndpointID *.MacAddress *.Mounts.0.Source *.HostConfig.CgroupnsMode
		*.HostConfig.IpcMode *.HostConfig.MaskedPaths.* *.HostConfig.ReadonlyPaths.* *.HostConfig.Runtime *.HostConfig.ShmSize
		*.HostConfig.MemorySwap ~*.HostConfig.LogConfig.Type`,
	"Docker repeats them as its client has written them":         `*.HostConfig.Binds.* ~*.HostConfig.CapDrop.0 *.HostConfig.PortBindings.80/tcp.0.HostIp`,
	"the names of containers are not in DNS":                     `inspect.*.Aliases.* inspect.*.DNSNames.*`,
	"a network is only a name, and each node has its own subnet": `network.Created networks.0.Created network*.IPAM.Config.* network*.Labels.*`,
	"nodes report only totals": `stats.*.percpu_usage.* stats.*.usage_in_* stats.*.throttling_data.* stats.memory_stats.max_usage
		stats.memory_stats.stats.* stats.networks.eth0.?x_packets stats.networks.eth0.?x_dropped stats.pids_stats.limit`,
	"the engine is another program": `~*Version ~*.Architecture ~info.LoggingDriver ~info.Name ~info.OperatingSystem version.Platform.Name
		version.BuildTime version.GitCommit version.Components.*`,
	"a cluster has no single machine, plugins or runtimes": `*.KernelVersion info.OSVersion info.BridgeNf* info.Cgroup* info.*Commit.*
		info.DefaultRuntime info.Runtimes.* info.DockerRootDir info.Driver* info.Images info.IndexServerAddress info.InitBinary
		info.KernelMemory* info.OomKillDisable info.NFd info.NGoroutines info.NEventsListener info.Plugins.* info.RegistryConfig.*
		info.SecurityOptions.* info.Warnings.*`,
}

// answers has the fields of all that an engine has answered, by their paths.
type answers map[string]any

func (a answers) add(path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for key, field := range v {
			if strings.HasSuffix(path, "Ports") { // a port without a value is exposed all the same
				a[path+"."+key+".exposed"] = true
			}
			if name, ok := field.(map[string]any); ok && path == "network.Containers" {
				key = name["Name"].(string)
			}
			a.add(path+"."+key, field)
		}
	case []any:
		if strings.HasSuffix(path, ".Ports") { // in no order
			number := func(port any) float64 { return port.(map[string]any)["PrivatePort"].(float64) }
			slices.SortFunc(v, func(a, b any) int { return cmp.Compare(number(a), number(b)) })
		}
		if len(v) > 0 && strings.Contains(path, "Ports") {
			v = slices.DeleteFunc(v, func(port any) bool { return strings.Contains(fmt.Sprint(port), ":::") }) // only with IPv6
		}
		for i, item := range v {
			a.add(fmt.Sprint(path, ".", i), item)
		}
	default:
		isLabel := strings.Contains(path, ".Labels.")
		if isLabel || !slices.Contains([]any{nil, "", 0.0, false, "0001-01-01T00:00:00Z"}, v) {
			a[path] = v
		}
	}
}

// askEngine waits until the project runs, and returns the answers to all reading calls.
func askEngine(p *platform, socket string) answers {
	web := &http.Client{Timeout: harness.Timeout, Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
	defer web.CloseIdleConnections()
	get := func(path string) []byte {
		answer, err := web.Get("http://docker/v1.41" + path)
		if err != nil {
			return nil
		}
		defer answer.Body.Close()
		text, _ := io.ReadAll(answer.Body)
		return text
	}
	p.Await("the project runs", func() bool {
		list := string(get("/containers/json?all=1"))
		return strings.Contains(list, "(healthy)") && strings.Contains(list, "Exited (0)") && strings.Contains(list, `"PrivatePort":8080,"Type"`)
	})
	all, app := answers{}, "/containers/my_shop-web_app-1"
	for name, path := range map[string]string{
		"list.app": `/containers/json?filters={"label":["traefik.enable=true"]}`, "list.once": `/containers/json?filters={"status":["exited"]}`,
		"inspect.app": app + "/json", "inspect.once": "/containers/Migration/json", "stats": app + "/stats?stream=0",
		"networks": `/networks?filters={"name":["front"]}`, "network": "/networks/front", "version": "/version", "info": "/info",
		"missing": "/containers/none/json",
		"event":   fmt.Sprintf(`/events?since=1&until=%d&filters={"event":["start"],"container":["Migration"]}`, time.Now().Unix()+1),
	} {
		var value any
		if text := get(path); json.Unmarshal(text, &value) != nil {
			p.T.Fatalf("%s: %s = %s", p.Name, path, text)
		}
		all.add(name, value)
	}
	for _, query := range []string{"stdout=1", "stderr=1"} {
		first, _, _ := strings.Cut(string(get(app+"/logs?"+query)), "\n") // health checks write the others
		all["logs."+query] = fmt.Sprintf("%q", first)
	}
	return all
}

// TestSocketLikeDocker compares the Docker socket with that of Docker, field by field, for the same project.
func TestSocketLikeDocker(t *testing.T) {
	image, cluster := filepath.Join(t.TempDir(), "hello.tar"), harness.New(t)
	harness.Local(t, "go", "run", "../../hack/hello/pack", "-docker", "-o", image).Must()
	docker, warren := &platform{Node: cluster.Add("docker"), dir: t.TempDir()}, &platform{Node: cluster.Add("warren"), dir: t.TempDir()}
	docker.useDocker(image)
	warren.useWarren(image, warren.dir)
	warren.Ctl("cluster", "set", "docker-socket=proxy") // only then do nodes report the ports of images
	for _, p := range []*platform{docker, warren} {
		write(t, filepath.Join(p.dir, "compose.yaml"), socketProject)
		write(t, filepath.Join(p.dir, "site.env"), "")
		p.must(p.up...)
	}
	warren.Begin("docker-socket", "--config", filepath.Join(warren.dir, "config.yaml"))
	theirs := askEngine(docker, strings.TrimPrefix(docker.Env[1], "DOCKER_HOST=unix://"))
	ours := askEngine(warren, filepath.Join(warren.dir, "sockets", "default.sock"))

	patterns, isUsed := map[string]*regexp.Regexp{}, map[string]bool{}
	for _, fields := range socketDifferences {
		for field := range strings.FieldsSeq(fields) {
			patterns[field] = regexp.MustCompile("^" + strings.NewReplacer("~", "", ".", `\.`, "*", ".*", "?", ".").Replace(field) + "$")
		}
	}
	both, same := maps.Clone(theirs), 0
	maps.Copy(both, ours)
	for _, path := range slices.Sorted(maps.Keys(both)) {
		isExplained := theirs[path] == ours[path]
		if isExplained {
			same++
		}
		for field, pattern := range patterns {
			isAlike := fmt.Sprintf("%T", theirs[path]) == fmt.Sprintf("%T", ours[path])
			if pattern.MatchString(path) && (isAlike || field[0] != '~') {
				isExplained, isUsed[field] = true, true
			}
		}
		if !isExplained {
			t.Errorf("%s: Docker has %v, Warren %v", path, theirs[path], ours[path])
		}
	}
	for field := range patterns {
		if !isUsed[field] {
			t.Logf("%s matches no field", field) // some depend on the kernel
		}
	}
	t.Logf("%d of %d fields are the same", same, len(both))
}
