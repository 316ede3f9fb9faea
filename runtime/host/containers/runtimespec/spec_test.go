package runtimespec

import (
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"github.com/opencontainers/runtime-spec/specs-go"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/cgroups"
)

func input(t v1.TaskTemplate) Input {
	return Input{
		Task:  host.Task{Name: "web-1-1", UID: 3, Service: "web", Attempt: 1, Template: t},
		Image: ocispec.ImageConfig{Entrypoint: []string{"/entry"}, Cmd: []string{"default"}, Env: []string{"A=1", "PATH=/x"}, WorkingDir: "/app"},
		Attachment: host.Attachment{NetNS: "/run/warren/netns/web-1-1", Address: netip.MustParsePrefix("10.0.1.5/24"),
			ResolvConf: "/run/warren/resolv.conf"},
		Node: "n1", Cgroup: "/warren-0a1b2c3d/web-1-1", Files: "/run/warren/tasks/web-1-1", Limits: ProcessLimits{OpenFiles: 4096, NoCore: 1},
		Secrets: "/run/warren/secrets/web-1-1", Init: "/data/bin/x/init", AppArmor: "warren-0a1b2c3d",
		Support: cgroups.Support{Unified: true, Memory: true, Swap: true, ReservedMemory: true, CPU: true, Quota: true, PIDs: true},
	}
}

// TestSpec looks at the written JSON, which is what runc reads.
func TestSpec(t *testing.T) {
	for _, c := range []struct {
		name string
		in   v1.TaskTemplate
		at   string // path in the JSON
		want string
	}{
		{"image's program", v1.TaskTemplate{}, "process.args", `["/entry","default"]`},
		{"args replace the image's", v1.TaskTemplate{Args: []string{"x"}}, "process.args", `["/entry","x"]`},
		{"command drops the image's args", v1.TaskTemplate{Command: []string{"/c"}}, "process.args", `["/c"]`},
		{"command and args", v1.TaskTemplate{Command: []string{"/c"}, Args: []string{"x"}}, "process.args", `["/c","x"]`},
		{"image's folder", v1.TaskTemplate{}, "process.cwd", `"/app"`},
		{"folder", v1.TaskTemplate{WorkingDir: "/b/"}, "process.cwd", `"/b"`},
		{"environment", v1.TaskTemplate{Env: v1.Env{{Name: "A", Value: "2"}, {Name: "B", Value: "x=y"}}}, "process.env",
			`["PATH=/x","A=2","HOSTNAME=web-1-1","WARREN_TASK=web-1-1","WARREN_SERVICE=web","WARREN_NODE=n1","B=x=y"]`},
		{"no new privileges", v1.TaskTemplate{}, "process.noNewPrivileges", `true`},
		{"new privileges", v1.TaskTemplate{AllowPrivilegeEscalation: true}, "process.noNewPrivileges", ``},
		{"AppArmor", v1.TaskTemplate{}, "process.apparmorProfile", `"warren-0a1b2c3d"`},
		{"files", v1.TaskTemplate{}, "process.rlimits", `[{"type":"RLIMIT_NOFILE","hard":4096,"soft":4096}]`},
		{"no core with secrets", v1.TaskTemplate{Mounts: []v1.Mount{{Secret: "db"}}}, "process.rlimits",
			`[{"type":"RLIMIT_NOFILE","hard":4096,"soft":4096},{"type":"RLIMIT_CORE","hard":1,"soft":1}]`},
		{"a core that is asked for", v1.TaskTemplate{Env: v1.Env{{Name: "A", Secret: "db", Key: "a"}}, Ulimits: v1.Ulimits{"core": {Soft: 7, Hard: 7}}}, "process.rlimits",
			`[{"type":"RLIMIT_NOFILE","hard":4096,"soft":4096},{"type":"RLIMIT_CORE","hard":7,"soft":7}]`},
		{"bounds", v1.TaskTemplate{Ulimits: v1.Ulimits{"nproc": {Soft: 1, Hard: 2}, "nofile": {Soft: 5, Hard: 5}, "memlock": {Soft: -1, Hard: -1}}}, "process.rlimits",
			`[{"type":"RLIMIT_NOFILE","hard":5,"soft":5},{"type":"RLIMIT_MEMLOCK","hard":18446744073709551615,"soft":18446744073709551615},{"type":"RLIMIT_NPROC","hard":2,"soft":1}]`},
		{"init", v1.TaskTemplate{Init: true}, "process.args", `["/dev/warren/init","--","/entry","default"]`},
		{"out of memory: first", v1.TaskTemplate{}, "process.oomScoreAdj", `800`},
		{"out of memory: later", v1.TaskTemplate{Resources: v1.Resources{Reservations: v1.ResourceList{Memory: 1}}}, "process.oomScoreAdj", `600`},
		{"default host name", v1.TaskTemplate{}, "hostname", `"web-1-1"`},
		{"host name", v1.TaskTemplate{Hostname: "h"}, "hostname", `"h"`},
		{"writable root", v1.TaskTemplate{}, "root", `{"path":"rootfs"}`},
		{"read-only root", v1.TaskTemplate{ReadOnlyRootFilesystem: true}, "root.readonly", `true`},
		{"cgroup", v1.TaskTemplate{}, "linux.cgroupsPath", `"/warren-0a1b2c3d/web-1-1"`},
		{"half a core", limits(v1.ResourceList{CPU: 500}), "linux.resources.cpu", `{"quota":50000,"period":100000}`},
		{"very little", limits(v1.ResourceList{CPU: 1}), "linux.resources.cpu", `{"quota":1000,"period":100000}`},
		{"memory without swap", limits(v1.ResourceList{Memory: 1 << 20}), "linux.resources.memory", `{"limit":1048576,"swap":1048576}`},
		{"pids", limits(v1.ResourceList{Pids: 7}), "linux.resources.pids", `{"limit":7}`},
		{"processor time", reserves(v1.ResourceList{CPU: 2000}), "linux.resources.unified", `{"cpu.weight":"2000"}`},
		{"soft memory", reserves(v1.ResourceList{Memory: 4096}), "linux.resources.memory", `{"reservation":4096}`},
		{"no limits", v1.TaskTemplate{}, "linux.resources", `{"devices":[{"allow":false,"access":"rwm"}],"unified":{"cpu.weight":"10"}}`},
		{"seccomp", v1.TaskTemplate{}, "linux.seccomp.defaultAction", `"SCMP_ACT_ERRNO"`},
		{"namespaces", v1.TaskTemplate{}, "linux.namespaces",
			`[{"type":"pid"},{"type":"ipc"},{"type":"uts"},{"type":"mount"},{"type":"cgroup"},{"type":"network","path":"/run/warren/netns/web-1-1"}]`},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := Build(input(c.in))
			if err != nil {
				t.Fatal(err)
			}
			if got := jsonAt(t, s, c.at); !sameJSON(got, c.want) {
				t.Errorf("%s is %s, want %s", c.at, got, c.want)
			}
		})
	}
}

func limits(l v1.ResourceList) v1.TaskTemplate {
	return v1.TaskTemplate{Resources: v1.Resources{Limits: v1.Limits{ResourceList: l}}}
}

func reserves(l v1.ResourceList) v1.TaskTemplate {
	return v1.TaskTemplate{Resources: v1.Resources{Reservations: l}}
}

func jsonAt(t *testing.T, s *specs.Spec, path string) string {
	t.Helper()
	data, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	for key := range strings.SplitSeq(path, ".") {
		var object map[string]json.RawMessage
		if err := json.Unmarshal(data, &object); err != nil {
			t.Fatal(err)
		}
		data = object[key]
	}
	return string(data)
}

func sameJSON(a, b string) bool {
	var x, y any
	return a == b || json.Unmarshal([]byte(a), &x) == nil && json.Unmarshal([]byte(b), &y) == nil && reflect.DeepEqual(x, y)
}

func TestSpecMounts(t *testing.T) {
	in := input(v1.TaskTemplate{ReadOnlyRootFilesystem: true})
	in.Task.Labels = map[string]string{"a": "b", "io.containerd.runc.v2.group": "x"}
	s, err := Build(in)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]specs.Mount{}
	for _, m := range s.Mounts {
		found[m.Destination] = m
	}
	for at, from := range map[string]string{
		"/etc/resolv.conf": "/run/warren/resolv.conf", "/etc/hosts": "/run/warren/tasks/web-1-1/hosts",
		"/etc/hostname": "/run/warren/tasks/web-1-1/hostname",
	} {
		if m := found[at]; m.Source != from || !slices.Contains(m.Options, "ro") {
			t.Errorf("%s: %+v", at, m)
		}
	}
	if _, ok := found["/run"]; ok {
		t.Error("the image's /run is hidden")
	}
	if len(s.Annotations) != 1 || s.Annotations["a"] != "b" {
		t.Errorf("annotations: %v", s.Annotations)
	}
}

func TestSpecRefuses(t *testing.T) {
	in := input(v1.TaskTemplate{WorkingDir: "app"})
	if _, err := Build(in); !errors.Is(err, errInvalid) {
		t.Error(err)
	}
	in = input(v1.TaskTemplate{})
	in.Image = ocispec.ImageConfig{}
	if _, err := Build(in); !errors.Is(err, errInvalid) {
		t.Error(err)
	}
}

func TestUsers(t *testing.T) {
	root := t.TempDir()
	if err := os.Mkdir(filepath.Join(root, "etc"), 0o755); err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(root, "etc", name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("passwd", "root:x:0:0::/:/x\nweb:x:101:102::/home:/x\n")
	write("group", "root:x:0:root\ndisk:x:6:root\nweb:x:102:\nextra:x:103:web\n")
	for spec, want := range map[string]specs.User{
		"web": {UID: 101, GID: 102, AdditionalGids: []uint32{102, 103}}, "web:extra": {UID: 101, GID: 103, AdditionalGids: []uint32{103}},
		"101": {UID: 101, GID: 102, AdditionalGids: []uint32{102, 103}}, "5000": {UID: 5000, AdditionalGids: []uint32{0}},
		"7:extra": {UID: 7, GID: 103, AdditionalGids: []uint32{103}}, "root": {AdditionalGids: []uint32{0, 6}}, "0": {AdditionalGids: []uint32{0, 6}},
	} {
		got, err := LookUpUser(root, spec)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v %v, want %+v", spec, got, err, want)
		}
	}
	for _, spec := range []string{"nobody", "web:none", "-1"} {
		if _, err := LookUpUser(root, spec); !errors.Is(err, errInvalid) {
			t.Errorf("%s: %v", spec, err)
		}
	}
	if got, ok := NumericUser("5:6"); !ok || !reflect.DeepEqual(got, specs.User{UID: 5, GID: 6, AdditionalGids: []uint32{6}}) {
		t.Errorf("%+v %v", got, ok)
	}
	if _, ok := NumericUser("5"); ok {
		t.Error("the group of a uid needs the image")
	}
	if got, err := LookUpUser(t.TempDir(), "root"); err != nil || !reflect.DeepEqual(got, specs.User{AdditionalGids: []uint32{0}}) {
		t.Errorf("root of an image without files: %+v %v", got, err)
	}
	// A link out of the image is not followed.
	if err := os.Remove(filepath.Join(root, "etc", "passwd")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("/etc/passwd", filepath.Join(root, "etc", "passwd")); err != nil {
		t.Fatal(err)
	}
	if _, err := LookUpUser(root, "web"); !errors.Is(err, errInvalid) || strings.Contains(err.Error(), "unable to find") {
		t.Error("the machine's passwd was read")
	}
}

// TestMountsLieInEachOther: what lies in a read-only directory of ours finds a place there, and comes after it.
func TestMountsLieInEachOther(t *testing.T) {
	ours := t.TempDir()
	if err := os.Mkdir(filepath.Join(ours, "0"), 0o755); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	all, err := sortMounts([]specs.Mount{
		Bind(file, "/etc/app/deep/file", "ro"), {Destination: "/etc/app/tmp", Type: "tmpfs", Source: "tmpfs"},
		Bind(filepath.Join(ours, "0"), "/etc/app", "ro"), Bind(ours, "/etc/app/tmp/inner", "ro"), Bind(file, "/etc/application", "ro"),
	}, ours)
	if err != nil {
		t.Fatal(err)
	}
	var order, made []string
	for _, m := range all {
		order = append(order, m.Destination)
	}
	if want := []string{"/etc/app", "/etc/app/deep/file", "/etc/app/tmp", "/etc/app/tmp/inner", "/etc/application"}; !slices.Equal(order, want) {
		t.Errorf("order %v, want %v", order, want)
	}
	err = filepath.WalkDir(filepath.Join(ours, "0"), func(p string, d os.DirEntry, err error) error {
		made = append(made, d.Type().String()+strings.TrimPrefix(p, ours))
		return err
	})
	if want := []string{"d---------/0", "d---------/0/deep", "----------/0/deep/file", "d---------/0/tmp"}; err != nil || !slices.Equal(made, want) {
		t.Errorf("made %v, want %v (%v)", made, want, err)
	}
}
