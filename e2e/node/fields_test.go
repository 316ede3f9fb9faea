//go:build e2e

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host/network/netif"
	"warren.io/warren/runtime/manifest"
)

// fieldCheck is a running task as the machine shows it.
type fieldCheck struct {
	*testing.T
	w     *harness.Node
	task  v1.Task
	spec  specs.Spec // the specification for runc
	hello hello      // what the process says about itself
}

// fieldCase is a service with some fields, and a check of their effect.
type fieldCase struct {
	fields string // the JSON paths that it covers
	spec   string // besides the image
	check  func(s *fieldCheck)
}

// dockerCaps are Docker's default capabilities.
var dockerCaps = strings.Fields("CAP_CHOWN CAP_DAC_OVERRIDE CAP_FSETID CAP_FOWNER CAP_MKNOD CAP_NET_RAW CAP_SETGID CAP_SETUID " +
	"CAP_SETFCAP CAP_SETPCAP CAP_NET_BIND_SERVICE CAP_SYS_CHROOT CAP_KILL CAP_AUDIT_WRITE")

var fieldCases = map[string]fieldCase{
	"defaults": {"image", "", checkDefaults},
	"words": {"command args", `
command: [/hello, -lines, "2"]
args: [-width, "30"]`, func(s *fieldCheck) {
		s.equal("arguments", s.spec.Process.Args, []string{"/hello", "-lines", "2", "-width", "30"})
		s.equal("arguments of the process", s.hello.Args, []string{"-lines", "2", "-width", "30"})
	}},
	"args": {"args", `args: ["-stop-slow", "1ms"]`, func(s *fieldCheck) {
		s.equal("arguments after the image's own program", s.spec.Process.Args, []string{"/hello", "-stop-slow", "1ms"})
	}},
	"env-map": {"env", `env: {GREETING: "hi there", NUMBER: 7, YES: true, PATH: /elsewhere}`, func(s *fieldCheck) {
		s.env("GREETING=hi there", "NUMBER=7", "YES=true", "PATH=/elsewhere", "WARREN_SERVICE=env-map", "WARREN_NODE=n1", "WARREN_TASK="+s.task.Metadata.Name)
	}},
	"env-list": {"env", `env: ["GREETING=a=b", {name: OTHER, value: "x y"}]`, func(s *fieldCheck) { s.env("GREETING=a=b", "OTHER=x y", "PATH=/") }},
	"dir": {"workingDir hostname", `
workingDir: /tmp
hostname: box`, func(s *fieldCheck) {
		s.equal("working directory", s.hello.Dir, "/tmp")
		s.equal("host name", s.hello.Hostname, "box")
		contains(s.T, "hosts", s.file("/etc/hosts"), s.task.Status.Address+"\tbox\n")
	}},
	"placeholders": {"hostname envTemplates", `
hostname: "{{.Node.Name}}-{{.Task.Slot}}"
envTemplates: true
env: {ID: "{{.Service.Name}}.{{.Task.Slot}}"}`, func(s *fieldCheck) {
		s.equal("host name", s.hello.Hostname, "n1-1")
		s.env("ID=placeholders.1", "HOSTNAME=n1-1")
	}},
	"processors": {"resources.cpuset resources.cpuShares", `resources: {cpuset: "0", cpuShares: 512}`, func(s *fieldCheck) {
		contains(s.T, "status", s.proc("status"), "Cpus_allowed_list:\t0\n")
		s.cgroup("cpu/cpu.shares", "512", "cpu.weight", "500")
	}},
	"user-name":   {"user", `user: app`, func(s *fieldCheck) { s.user(1000, 1000) }},
	"user-number": {"user", `user: "1234"`, func(s *fieldCheck) { s.user(1234, 0) }},
	"user-group":  {"user", `user: "1234:4321"`, func(s *fieldCheck) { s.user(1234, 4321) }},
	"read-only": {"readOnlyRootFilesystem", `readOnlyRootFilesystem: true`, func(s *fieldCheck) {
		if mounts := s.proc("mounts"); !strings.Contains(mounts, "overlay / overlay ro,") {
			s.Errorf("the root file system can be written: %s", mounts)
		}
	}},
	"privileges": {"allowPrivilegeEscalation", `allowPrivilegeEscalation: true`, func(s *fieldCheck) {
		if status := s.proc("status"); !strings.Contains(status, "NoNewPrivs:\t0\n") {
			s.Errorf("the process can gain no privileges: %s", status)
		}
	}},
	"init": {"init", `init: true`, func(s *fieldCheck) {
		s.equal("arguments", s.spec.Process.Args, []string{"/dev/warren/init", "--", "/hello"})
		s.equal("process of the program", s.hello.PID > 1, true)
	}},
	"shared-memory": {"shmSize", `shmSize: 256Mi`, func(s *fieldCheck) {
		if mounts := s.proc("mounts"); !strings.Contains(mounts, "size=262144k") {
			s.Errorf("/dev/shm has another size: %s", mounts)
		}
	}},
	"ulimits": {"ulimits", `ulimits: {nofile: 16384, nproc: {soft: 500, hard: 1000}}`, func(s *fieldCheck) {
		contains(s.T, "limits", strings.Join(strings.Fields(s.proc("limits")), " "), "Max open files 16384 16384", "Max processes 500 1000")
	}},
	"capabilities": {"capabilities.add capabilities.drop", "capabilities: {drop: [ALL], add: [NET_ADMIN]}", func(s *fieldCheck) {
		contains(s.T, "status", s.proc("status"), "CapEff:\t0000000000001000\n", "CapBnd:\t0000000000001000\n")
	}},
	"privileged": {"privileged", "privileged: true", func(s *fieldCheck) {
		contains(s.T, "status", s.proc("status"), "Seccomp:\t0\n", "NoNewPrivs:\t0\n", "CapEff:\t"+s.fullPower()+"\n")
		contains(s.T, "mounts", s.proc("mounts"), "sysfs /sys sysfs rw")
		if _, err := os.Stat(s.path("/dev/kmsg")); err != nil {
			s.Errorf("it lacks devices of the node: %v", err)
		}
	}},
	"host-network": {"hostNetwork", `
hostNetwork: true
readiness: {http: {path: /healthz, port: 8080}}
ports: [{port: 80, targetPort: 8080}]`, func(s *fieldCheck) {
		own, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", s.task.Status.PID))
		node, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", s.w.Cmd.Process.Pid))
		s.equal("network namespace", own, node)
		s.equal("address", s.task.Status.Address, "10.0.1.1")
		s.answersAt(s.w.Address.Addr().String()+":8080", harness.Item[v1.VIP](s.w, "vips", "host-network").Spec.Address+":80")
		var answer []byte
		err := netif.InNamespace(fmt.Sprintf("/proc/%d/ns/net", s.w.AwaitTask("reached", "runs", ready).Status.PID), func() error {
			c, err := net.DialTimeout("tcp4", harness.Item[v1.VIP](s.w, "vips", "host-network").Spec.Address+":80", 30*time.Second)
			if err != nil {
				return err
			}
			defer c.Close()
			_, err = c.Write([]byte("GET / HTTP/1.0\r\n\r\n"))
			answer, _ = io.ReadAll(c)
			return err
		})
		contains(s.T, fmt.Sprint("what a task gets at the virtual IP ", err), string(answer), s.task.Metadata.Name)
		contains(s.T, "resolv.conf", s.file("/etc/resolv.conf"), "nameserver 10.0.1.1\n")
	}},
	"lan": {"lan", `
lan: [{address: 203.0.113.50/24, parent: eth0, gateway: 203.0.113.1, mac: "02:00:00:00:00:50",
  exclusive: true}]`, func(s *fieldCheck) {
		s.equal("default route through the node", fmt.Sprint(strings.Contains(s.proc("net/route"), "eth0\t00000000")), "false")
		s.equal("MAC", s.file("/sys/class/net/eth1/address"), "02:00:00:00:00:50\n")
		contains(s.T, "addresses", s.proc("net/fib_trie"), "203.0.113.50")
		contains(s.T, "default route", s.proc("net/route"), "eth1\t00000000\t017100CB")
		contains(s.T, "hosts", s.file("/etc/hosts"), "203.0.113.50\t"+s.task.Metadata.Name)
	}},
	"terminal": {"tty", "tty: true", func(s *fieldCheck) {
		out, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/1", s.task.Status.PID))
		s.equal("output", fmt.Sprint(strings.HasPrefix(out, "/dev/pts/") || out == "/0", err), "true <nil>")
		s.env("TERM=xterm")
		contains(s.T, "log", s.w.Ctl("logs", "task/"+s.task.Metadata.Name), "\n")
	}},
	"input": {"stdin", "stdin: true", func(s *fieldCheck) {
		in, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/0", s.task.Status.PID))
		s.equal("input", fmt.Sprint(strings.HasPrefix(in, "pipe:"), err), "true <nil>")
	}},
	"sysctls": {"sysctls", "sysctls: {net.core.somaxconn: 1234, kernel.sem: 250 32000 100 77}", func(s *fieldCheck) {
		var data []byte
		err := netif.InNamespace(fmt.Sprintf("/proc/%d/ns/net", s.task.Status.PID), func() (err error) {
			data, err = os.ReadFile("/proc/sys/net/core/somaxconn")
			return err
		})
		s.equal("setting", fmt.Sprintf("%s%v", data, err), "1234\n<nil>")
		contains(s.T, "description", s.w.Ctl("describe", "task/"+s.task.Metadata.Name), "kernel.sem=250 32000 100 77, net.core.somaxconn=1234")
	}},
	"names": {"extraHosts dns.searches dns.options", `
extraHosts: {db.example.org: 10.1.2.3, node: host-gateway}
dns: {searches: [example.org], options: ["ndots:2"]}`, func(s *fieldCheck) {
		contains(s.T, "hosts", s.file("/etc/hosts"), "\n10.1.2.3\tdb.example.org\n10.0.1.1\tnode\n")
		contains(s.T, "resolv.conf", s.file("/etc/resolv.conf"), "nameserver 10.0.1.1\nsearch warren example.org\n", " ndots:2\n")
	}},
	"ordinal": {"hostnameOrdinal domainname", "hostname: db\nhostnameOrdinal: true\ndomainname: example.org", func(s *fieldCheck) {
		s.equal("host name", s.hello.Hostname, "db-0")
		contains(s.T, "hosts", s.file("/etc/hosts"), s.task.Status.Address+"\tdb-0.example.org db-0")
	}},
	"servers": {"dns.nameservers", "dns: {nameservers: [192.0.2.7]}", func(s *fieldCheck) {
		if text := s.file("/etc/resolv.conf"); !strings.HasPrefix(text, "nameserver 192.0.2.7\n") || strings.Contains(text, "warren") || strings.Count(text, "nameserver") != 1 {
			s.Errorf("resolv.conf is %q", text)
		}
	}},
	"mounts": {"mounts", `mounts: [{path: /cache, tmpfs: {size: 1Mi}}]`, func(s *fieldCheck) {
		contains(s.T, "mounts", s.proc("mounts"), "tmpfs /cache tmpfs rw,nosuid,nodev,relatime,size=1024k")
		contains(s.T, "description", s.w.Ctl("describe", "task/"+s.task.Metadata.Name), "/cache: memory 1Mi")
	}},
	"unusual": {"env hostname mounts", "env: {2FA: a, 'Log:Level': b}\nhostname: my_db\n" +
		"mounts: [{path: /cache, tmpfs: {percent: 10}}]", func(s *fieldCheck) {
		s.env("2FA=a", "Log:Level=b")
		s.equal("host name", s.hello.Hostname, "my_db")
		var machine syscall.Sysinfo_t
		var cache syscall.Statfs_t
		if err := errors.Join(syscall.Sysinfo(&machine), syscall.Statfs(inTask(s.task, "/cache"), &cache)); err != nil {
			s.Fatal(err)
		}
		share := float64(cache.Blocks) * float64(cache.Bsize) / float64(machine.Totalram) / float64(machine.Unit)
		s.equal("share of the memory", fmt.Sprintf("%.2f", share), "0.10")
		contains(s.T, "description", s.w.Ctl("describe", "task/"+s.task.Metadata.Name), "/cache: memory 10%")
	}},
	"labels": {"labels", `labels: {team: night, tier: front}`, func(s *fieldCheck) {
		s.equal("label of the task", s.task.Metadata.Labels["team"], "night")
		s.equal("annotation of the container", s.spec.Annotations["tier"], "front")
		s.equal("found by label", strings.TrimSpace(s.w.Ctl("get", "tasks", "-l", "team=night,tier=front", "-o", "name")), "task/"+s.task.Metadata.Name)
	}},
	"limits": {"resources.limits.cpu resources.limits.memory resources.limits.pids",
		`resources: {limits: {cpu: 250m, memory: 48Mi, pids: 40}}`, func(s *fieldCheck) {
			s.cgroup("cpu/cpu.cfs_quota_us", "25000", "cpu.max", "25000 100000")
			s.cgroup("memory/memory.limit_in_bytes", "50331648", "memory.max", "50331648")
			s.cgroup("pids/pids.max", "40", "pids.max", "40")
		}},
	"disk": {"resources.limits.disk", "resources: {limits: {disk: 8Mi}}\nrestart: {delay: 100ms}", checkDiskLimit},
	"reservations": {"resources.reservations.cpu resources.reservations.memory",
		`resources: {reservations: {cpu: 125m, memory: 24Mi, pids: 10}}`, func(s *fieldCheck) {
			s.cgroup("cpu/cpu.shares", "128", "cpu.weight", "")
			s.equal("reserved memory", *s.spec.Linux.Resources.Memory.Reservation, int64(25165824))
			if !testbed.IgnoresSoftLimit(s.T) {
				s.cgroup("memory/memory.soft_limit_in_bytes", "25165824", "memory.low", "25165824")
			}
			s.hasDefaultPIDLimit() // a reservation is no limit
		}},
	"reached": {"ports", `
ports: [{port: 80, targetPort: 8080, publish: Host, hostPort: 8099}, {port: 81, targetPort: 8080}]`, func(s *fieldCheck) {
		s.answersAt(harness.Item[v1.VIP](s.w, "vips", "reached").Spec.Address+":80", harness.Item[v1.VIP](s.w, "vips", "reached").Spec.Address+":81", s.w.Address.Addr().String()+":8099")
	}},
	"headless": {"vip", "vip: None\nports: [{port: 80, targetPort: 8080}]", func(s *fieldCheck) {
		s.w.Await("headless has a back-end", func() bool { return len(harness.Item[v1.VIP](s.w, "vips", "headless").Spec.Backends) == 1 })
		s.equal("virtual IP", harness.Item[v1.VIP](s.w, "vips", "headless").Spec.Address, "")
		s.equal("back-end", harness.Item[v1.VIP](s.w, "vips", "headless").Spec.Backends[0].Address, s.task.Status.Address)
	}},
	"named": {"aliases", "aliases: [also_named]\nports: [{port: 80, targetPort: 8080}]", func(s *fieldCheck) {
		_, server, _ := strings.Cut(s.file("/etc/resolv.conf"), "nameserver ")
		s.w.Await("the alias leads to the service", func() bool {
			var answer *dns.Msg
			err := netif.InNamespace(fmt.Sprintf("/proc/%d/ns/net", s.task.Status.PID), func() (err error) {
				answer, err = dns.Exchange(new(dns.Msg).SetQuestion("also_named.warren.", dns.TypeA), strings.Fields(server)[0]+":53")
				return err
			})
			return err == nil && len(answer.Answer) == 1 && strings.HasSuffix(answer.Answer[0].String(), "\t"+harness.Item[v1.VIP](s.w, "vips", "named").Spec.Address)
		})
	}},
	"apart": {"networks", "networks: [red]", func(s *fieldCheck) {
		other := s.w.AwaitTask("reached", "runs", ready)
		err := netif.InNamespace(fmt.Sprintf("/proc/%d/ns/net", other.Status.PID), func() error {
			c, err := net.DialTimeout("tcp4", s.task.Status.Address+":8080", 30*time.Second)
			if err == nil {
				c.Close()
			}
			return err
		})
		s.equal("a task of the default network is refused", errors.Is(err, unix.ECONNREFUSED), true)
		s.equal("the node itself is not", answerAt(s.w, s.task.Status.Address+":8080"), s.task.Metadata.Name)
	}},
	"global": {"mode", "mode: Global", func(s *fieldCheck) {
		s.equal("node of the only task", s.task.Spec.OnlyNode, "n1")
		s.equal("slot", s.task.Spec.Slot, 0)
	}},
}

// provenElsewhere lists the fields whose effect shows over time, and the tests that check it.
var provenElsewhere = map[string]string{
	"updateLock": "TestUpdateLockDefersAnUpdate",
	"apiSocket":  "TestServiceUsesTheAPI",

	"dockerSocket": "TestDockerSocketInATask", "dockerLabels": "TestDockerSocketInATask",

	"preStop": "TestContainers", "initContainers": "TestContainers", "sidecars": "TestContainers", "dependsOn": "TestDependsOn",
	"replicas":                    "TestFieldsOfNumbers",
	"affinity":                    "TestServiceIsReached",
	"deviceCgroupRules":           "TestDevicePathsAndRules in runtime/host/containers",
	"devices":                     "TestDevices",
	"logging.disabled":            "TestLogLimits",
	"logging.maxFiles":            "TestLogLimits",
	"logging.maxRate":             "TestLogLimits",
	"logging.maxSize":             "TestLogLimits",
	"resources.reservations.pids": "TestFieldsOfNumbers",
	"resources.reservations.disk": "TestFieldsOfNumbers",
	"platform":                    "TestVariantsOfImages",
	"imageCredentials":            "TestImageCredentials",
	"placement.constraints":       "TestNodesGo in e2e/cluster: it takes several nodes",
	"placement.spread":            "TestPlacementFollowsLabels in runtime/sim",
	"placement.maxPerNode":        "TestMaxPerNode in runtime/sim",
	"eviction":                    "TestEvictionOptOut",
	"priority":                    "TestPreemption",
	"restart.policy":              "TestRestartPolicies",
	"restart.delay":               "TestDelaysGrow",
	"restart.maxDelay":            "TestDelaysGrow",
	"restart.maxAttempts":         "TestLogsOfAttempts",
	"restart.window":              "the case crash-after-healthy in controllers/agent/tasks",
	"readiness":                   "TestReadiness",
	"startup":                     "TestChecks",
	"liveness":                    "TestChecks",
	"update":                      "TestFailingVersions",
	"nodeLoss":                    "TestNodeLoss in runtime/sim: here the only node leads and is never down",
	"envFrom":                     "TestKubernetesFields",
	"expandEnv":                   "TestKubernetesFields",
	"fsGroup":                     "TestKubernetesFields",
	"supplementalGroups":          "TestKubernetesFields",
	"runAsGroup":                  "TestKubernetesLimits",
	"runAsNonRoot":                "TestKubernetesLimits",
	"publishUnready":              "TestKubernetesPeers",
	"internal":                    "TestInternalNetwork in e2e/network",
	"egress":                      "TestEgress in e2e/guides",
	"networkOf":                   "TestSharedNetwork in e2e/network",
	"ipcOf":                       "TestNamespacesOfAnotherService",
	"pidOf":                       "TestNamespacesOfAnotherService",
	"hostIPC":                     "TestNamespacesOfTheNode",
	"hostPID":                     "TestNamespacesOfTheNode",
	"dns.forwarders":              "TestComposeReach in e2e/network",
	"taskAliases":                 "TestComposeReach in e2e/network",
	"nodePorts":                   "TestComposeReach in e2e/network",
	"stopSignal":                  "TestStopSignalAndGracePeriod",
	"stopGracePeriod":             "TestStopSignalAndGracePeriod",
}

func TestFields(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	var stack strings.Builder
	for name, c := range fieldCases {
		stack.WriteString(service(name, image+c.spec))
	}
	w.Apply("---\napiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\nspec: {allow: [Privileged, HostNetwork]}\n")
	w.Apply(stack.String(), "--wait")
	for name, c := range fieldCases {
		t.Run(name, func(t *testing.T) {
			w := new(*w)
			w.T = t
			s := &fieldCheck{T: t, w: w, task: w.AwaitTask(name, "runs", ready)}
			s.hello = visit(w, s.task)
			s.readSpec()
			c.check(s)
		})
	}
}

// TestNoFieldIsForgotten fails when a new field of Service has no test here.
func TestNoFieldIsForgotten(t *testing.T) {
	proven := map[string]bool{}
	for _, c := range fieldCases {
		for _, f := range strings.Fields(c.fields) {
			proven[f] = true
		}
	}
	for f := range provenElsewhere {
		proven[f] = true
	}
	all := leaves(reflect.TypeFor[v1.ServiceSpec](), "")
	for _, f := range all {
		if !proven[f] {
			t.Errorf("no case proves spec.%s", f)
		}
	}
	for f := range proven {
		if !slices.Contains(all, f) {
			t.Errorf("a case is about spec.%s, which is no field", f)
		}
	}
}

// TestExampleHasEveryField checks the example that people copy from. What a cluster has to allow, or a node to have, has an example of its
// own.
func TestExampleHasEveryField(t *testing.T) {
	var specs []map[string]any
	var text []byte
	for _, file := range []string{"privileged/node-agent", "privileged/lan-address", "privileged/api-client", "privileged/docker-client",
		"devices/serial", "examples/every-field", "examples/shared-network", "examples/site/platform"} {
		docs, err := manifest.Read(nil, "../../manifests/"+file+".yaml")
		if err != nil {
			t.Fatal(err)
		}
		own, err := os.ReadFile("../../manifests/" + file + ".yaml")
		if text = append(text, own...); err != nil {
			t.Fatal(err)
		}
		for _, d := range docs {
			data, err := json.Marshal(d.Object.SpecOf())
			if err != nil {
				t.Fatal(err)
			}
			var spec map[string]any
			if err := json.Unmarshal(data, &spec); err != nil {
				t.Fatal(err)
			}
			specs = append(specs, spec)
		}
	}
	for _, path := range leaves(reflect.TypeFor[v1.ServiceSpec](), "") {
		parts := strings.Split(path, ".")
		isSet := slices.ContainsFunc(specs, func(spec map[string]any) bool {
			var at any = spec
			for _, part := range parts {
				m, _ := at.(map[string]any)
				at = m[part]
			}
			return at != nil
		})
		if !isSet || !strings.Contains(string(text), parts[len(parts)-1]+":") {
			t.Errorf("the example does not set %s", path)
		}
	}
}

// leaves returns the JSON paths of a struct, down to values that are not structs.
func leaves(t reflect.Type, at string) (all []string) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous:
			all = append(all, leaves(f.Type, at)...)
		case f.Type.Kind() == reflect.Struct:
			all = append(all, leaves(f.Type, at+name+".")...)
		default:
			all = append(all, at+name)
		}
	}
	return all
}

func checkDefaults(s *fieldCheck) {
	name := s.task.Metadata.Name
	s.equal("arguments", s.spec.Process.Args, []string{"/hello"})
	s.equal("host name", s.hello.Hostname, name)
	s.equal("working directory", s.hello.Dir, "/")
	s.env("PATH=/", "HOSTNAME="+name)
	s.user(0, 0)
	status := s.proc("status")
	for field, want := range map[string]string{"Seccomp": "2", "NoNewPrivs": "1", "CapEff": "00000000a80425fb", "CapBnd": "00000000a80425fb",
		"CapInh": "0000000000000000", "CapAmb": "0000000000000000"} {
		contains(s.T, "status", status, field+":\t"+want+"\n")
	}
	s.equal("capabilities", sorted(s.spec.Process.Capabilities.Bounding), sorted(dockerCaps))
	for _, path := range []string{"/proc/kcore", "/proc/keys", "/proc/timer_list", "/proc/scsi", "/sys/firmware"} {
		if !slices.Contains(s.spec.Linux.MaskedPaths, path) {
			s.Errorf("%s is not masked: %q", path, s.spec.Linux.MaskedPaths)
		}
	}
	if data, err := os.ReadFile(s.path("/proc/keys")); len(data) > 0 {
		s.Errorf("/proc/keys can be read: %q %v", data, err)
	}
	own, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", s.task.Status.PID))
	node, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", s.w.Cmd.Process.Pid))
	if own == node || own == "" {
		s.Errorf("network namespace %q, the node has %q", own, node)
	}
	s.resolver()
	contains(s.T, "hosts", s.file("/etc/hosts"), "127.0.0.1\tlocalhost\n", s.task.Status.Address+"\t"+name+"\n")
	s.equal("hostname file", s.file("/etc/hostname"), name+"\n")
	if err := os.WriteFile(s.path("/tmp/proof"), []byte("x"), 0o600); err != nil {
		s.Errorf("the root file system cannot be written: %v", err)
	}
	s.hasDefaultPIDLimit()
	s.yamlOfDefaults()
}

// resolver checks that a task asks its node, and searches names among the services first.
func (s *fieldCheck) resolver() {
	s.Helper()
	text := s.file("/etc/resolv.conf")
	if !strings.HasPrefix(text, "nameserver 10.0.1.1\nsearch warren") || strings.Count(text, "nameserver") != 1 {
		s.Errorf("resolv.conf is %q", text)
	}
}

// yamlOfDefaults checks that defaults are visible.
func (s *fieldCheck) yamlOfDefaults() {
	s.Helper()
	text := s.w.Ctl("get", "service/defaults", "-o", "yaml")
	for _, line := range []string{"policy: Always", "delay: 1s", "maxDelay: 1m", "window: 10s", "replicas: 1", "mode: Replicated", "stopGracePeriod: 10s"} {
		if !strings.Contains(text, line) {
			s.Errorf("the default %q is not visible:\n%s", line, text)
		}
	}
}

func sorted(list []string) []string {
	list = slices.Clone(list)
	slices.Sort(list)
	return list
}

func (s *fieldCheck) equal(what string, got, want any) {
	s.Helper()
	if !reflect.DeepEqual(got, want) {
		s.Errorf("%s is %#v, want %#v", what, got, want)
	}
}

// answersAt waits until the task answers at each address: it is ready before the node leads others to it.
func (s *fieldCheck) answersAt(addresses ...string) {
	s.Helper()
	for _, address := range addresses {
		s.w.Await(s.task.Metadata.Name+" answers at "+address, func() bool { return answerAt(s.w, address) == s.task.Metadata.Name })
	}
}

func (s *fieldCheck) env(want ...string) {
	s.Helper()
	for _, e := range want {
		if !slices.Contains(s.hello.Env, e) {
			s.Errorf("environment lacks %q: %q", e, s.hello.Env)
		}
	}
}

func (s *fieldCheck) user(uid, gid int) {
	s.Helper()
	contains(s.T, "status", s.proc("status"), fmt.Sprintf("Uid:\t%[1]d\t%[1]d\t%[1]d\t%[1]d\nGid:\t%[2]d\t%[2]d\t%[2]d\t%[2]d\n", uid, gid))
}

// fullPower returns the capabilities of this process.
func (s *fieldCheck) fullPower() string {
	s.Helper()
	status, err := os.ReadFile("/proc/self/status")
	_, after, ok := strings.Cut(string(status), "CapEff:\t")
	if err != nil || !ok {
		s.Fatal(err)
	}
	return after[:16]
}

func (s *fieldCheck) proc(name string) string {
	s.Helper()
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", s.task.Status.PID, name))
	if err != nil {
		s.Error(err)
	}
	return string(data)
}

// path returns the path of a container's file as this process sees it.
func (s *fieldCheck) path(name string) string {
	return fmt.Sprintf("/proc/%d/root%s", s.task.Status.PID, name)
}

func (s *fieldCheck) file(name string) string {
	s.Helper()
	data, err := os.ReadFile(s.path(name))
	if err != nil {
		s.Error(err)
	}
	return string(data)
}

// cgroup checks a file of the task's cgroup, in version 1 or 2. An empty wanted value accepts any.
func (s *fieldCheck) cgroup(v1File, v1Want, v2File, v2Want string) {
	s.Helper()
	controller, file := filepath.Split(v1File)
	dir, want := filepath.Join("/sys/fs/cgroup", controller), v1Want
	if _, err := os.Stat("/sys/fs/cgroup/cgroup.controllers"); err == nil {
		dir, file, want = "/sys/fs/cgroup", v2File, v2Want
	}
	data, err := os.ReadFile(filepath.Join(dir, "warren-"+s.w.Instance, s.task.Metadata.Name, file))
	if got := strings.TrimSpace(string(data)); err != nil || want != "" && got != want {
		s.Errorf("%s is %q, want %q (%v)", file, got, want, err)
	}
}

// hasDefaultPIDLimit checks that the task may have nearly all processes of the machine.
func (s *fieldCheck) hasDefaultPIDLimit() {
	s.Helper()
	pids := s.spec.Linux.Resources.Pids
	if pids == nil || *pids.Limit < 1000 {
		s.Fatalf("limit of processes = %+v, want thousands", pids)
	}
	limit := fmt.Sprint(*pids.Limit)
	s.cgroup("pids/pids.max", limit, "pids.max", limit)
}

// readSpec reads the specification for runc.
func (s *fieldCheck) readSpec() {
	s.Helper()
	paths, _ := filepath.Glob(filepath.Join(s.w.RunDir, "containerd/*/*/"+s.task.Metadata.Name+"/config.json"))
	more, _ := filepath.Glob(filepath.Join(s.w.RunDir, "containerd/*/*/*/"+s.task.Metadata.Name+"/config.json"))
	if paths = append(paths, more...); len(paths) != 1 {
		s.Fatalf("OCI specifications: %q", paths)
	}
	data, err := os.ReadFile(paths[0])
	if err != nil || json.Unmarshal(data, &s.spec) != nil {
		s.Fatalf("read %s: %v", paths[0], err)
	}
}

func TestFieldsOfNumbers(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(service("three", image+"replicas: 3") +
		service("cpu", image+"resources: {reservations: {cpu: 5000}}") +
		service("memory", image+"resources: {reservations: {memory: 900Gi}}") +
		service("disk", image+"resources: {reservations: {disk: 900Ti}}") +
		service("pids", image+"resources: {reservations: {pids: 100000000}}"))
	w.Await("three tasks", func() bool { return w.Service("three").Status.Ready == 3 })
	addresses := map[string]bool{}
	for i, task := range w.Tasks("three") {
		if task.Spec.Slot != i+1 {
			t.Errorf("%s has slot %d", task.Metadata.Name, task.Spec.Slot)
		}
		addresses[task.Status.Address] = true
		checkAlive(w, task)
	}
	if len(addresses) != 3 {
		t.Errorf("addresses %v", addresses)
	}
	for _, cause := range []string{"cpu", "memory", "pids", "disk"} {
		task := w.AwaitTask(cause, "says why it is pending", func(t v1.Task) bool { return len(t.Status.Pending) == 1 })
		if p := task.Status.Pending[0]; p.Cause != cause || p.Nodes != 1 || !strings.Contains(p.Message, "1 node lacks") {
			t.Errorf("%s is pending: %+v", task.Metadata.Name, p)
		}
	}
}
