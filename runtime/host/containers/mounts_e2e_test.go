//go:build e2e

package containers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// in runs the test program in a task and returns what it prints.
func (w *harness) in(task string, args ...string) string {
	w.t.Helper()
	var out, wrong bytes.Buffer
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	code, err := w.host.Exec(ctx, task, host.Command{Args: append([]string{"/prog"}, args...), Stdout: &out, Stderr: &wrong})
	if err != nil || code != 0 {
		w.t.Fatalf("%v in %s: %d %v %s", args, task, code, err, wrong.String())
	}
	return out.String()
}

// seenFile is what the test program tells about a path.
type seenFile struct {
	Mode, Text string
	UID, GID   uint32
	Entries    []string
	Size       uint64
}

func (w *harness) see(task string, names ...string) map[string]seenFile {
	w.t.Helper()
	all := map[string]seenFile{}
	if err := json.Unmarshal([]byte(w.in(task, append([]string{"see"}, names...)...)), &all); err != nil {
		w.t.Fatal(err)
	}
	return all
}

// shared is a directory of the machine that tasks may mount.
func (w *harness) shared() string {
	w.t.Helper()
	dir := filepath.Join(filepath.Dir(w.data), "shared")
	for name, text := range map[string]string{"dir/file": "of the machine", "one": "1"} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			w.t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			w.t.Fatal(err)
		}
	}
	return dir
}

// TestMounts looks at every kind of mount from inside, as a user who is not root, with a root file system that is read-only.
func TestMounts(t *testing.T) {
	w := newHarness(t)
	shared := w.shared()
	a := task("a", "sleep")
	a.Slot = 4
	a.Template.User, a.Template.ReadOnlyRootFilesystem, a.Template.ShmSize = "web", true, 3<<20
	a.Template.Resources.Limits.Memory = 32 << 20
	a.Sources = []host.Source{delivered("Config", "app", 1, "conf", "slot {{ .Task.Slot }} on {{ .Node.Name }}", "b", ""), delivered("Secret", "db", 1, "password", "canary-1", "user", "x")}
	a.Template.Mounts = []v1.Mount{
		{Path: "/etc/app/tls/one", Secret: "db", Key: "password", UID: new(int64(7)), GID: new(int64(102)), Mode: "0440"},
		{Secret: "db"},
		{Path: "/etc/app", Config: "app", Template: true},
		{Path: "/start.sh", Config: "app", Key: "b", Mode: "0555"},
		{Path: "/cache", Tmpfs: &v1.Tmpfs{Size: 1 << 20}, Mode: "0700"},
		{Path: "/limited", Tmpfs: &v1.Tmpfs{}},
		{Path: "/cache/shared", HostPath: shared + "/dir"},
		{Path: "/etc/app/here", HostPath: shared + "/one", ReadOnly: true},
		{Path: "/away/inside", Tmpfs: &v1.Tmpfs{}},
	}
	w.set(a)
	w.awaitPhase("a", host.Running)
	seen := w.see("a", "/etc/app/tls/one", "/run/secrets/db", "/run/secrets/db/password", "/etc/app", "/etc/app/conf", "/cache", "/limited", "/cache/shared/file",
		"/etc/app/here", "/tmp/inside", "/dev/shm", "/dev/warren/env")
	for name, want := range map[string]seenFile{
		"/etc/app/tls/one":         {Mode: "-r--r-----", Text: "canary-1", UID: 7, GID: 102},
		"/run/secrets/db":          {Mode: "drwxr-xr-x", UID: 101, GID: 102, Entries: []string{"password", "user"}},
		"/run/secrets/db/password": {Mode: "-r--------", Text: "canary-1", UID: 101, GID: 102},
		"/etc/app":                 {Mode: "drwxr-xr-x", UID: 101, GID: 102, Entries: []string{"b", "conf", "here", "tls"}},
		"/etc/app/conf":            {Mode: "-r--r--r--", Text: "slot 4 on node-1", UID: 101, GID: 102},
		"/cache":                   {Mode: "drwx------", UID: 101, GID: 102, Entries: []string{"shared"}, Size: 1 << 20},
		"/limited":                 {Mode: "dtrwxrwxrwx", UID: 101, GID: 102, Size: 32 << 20},
		"/cache/shared/file":       {Mode: "-rw-r--r--", Text: "of the machine"},
		"/etc/app/here":            {Mode: "-rw-r--r--", Text: "1"},
		"/tmp/inside":              {Mode: "dtrwxrwxrwx", UID: 101, GID: 102, Size: 32 << 20},
		"/dev/shm":                 {Mode: "dtrwxrwxrwx", Size: 3 << 20},
		"/dev/warren/env":          {Text: "stat /dev/warren/env: no such file or directory"},
	} {
		got := seen[name]
		if want.Size == 0 {
			got.Size = 0
		}
		x, _ := json.Marshal(got)
		if y, _ := json.Marshal(want); !bytes.Equal(x, y) {
			t.Errorf("%s is %s, want %s", name, x, y)
		}
	}
	if _, err := os.Stat("/tmp/inside"); err == nil {
		t.Error("a link in the image led a mount out of the task")
	}
	mounts := w.see("a", "/proc/self/mounts")["/proc/self/mounts"].Text
	for at, want := range map[string][]string{
		"/run/secrets/db": {"ro", "nosuid", "nodev", "noexec"}, "/etc/app": {"ro", "nosuid", "nodev", "noexec"}, "/cache": {"rw", "nosuid", "nodev"}, "/etc/app/here": {"ro"},
	} {
		_, rest, _ := strings.Cut(mounts, " "+at+" ")
		options := strings.Split(strings.Fields(rest)[1], ",")
		for _, o := range want {
			if !slices.Contains(options, o) {
				t.Errorf("%s is mounted %v, without %s", at, options, o)
			}
		}
	}
	if _, rest, _ := strings.Cut(mounts, " /start.sh "); rest == "" || strings.Contains(strings.Fields(rest)[1], "noexec") {
		t.Errorf("a script cannot run: %.80s", rest)
	}
	w.copies("a")
	w.set()
	w.awaitNone()
	w.assertClean()
}

// copies takes files out of mounts and puts them in.
func (w *harness) copies(task string) {
	w.t.Helper()
	var out bytes.Buffer
	if err := w.host.ReadFiles(bg(), task, "/run/secrets/db", &out); err != nil || !strings.Contains(out.String(), "canary-1") {
		w.t.Errorf("read a secret: %v", err)
	}
	archive := tarOf(file{".", []byte("new"), 0o644})
	if err := w.host.WriteFiles(bg(), task, "/cache/shared/new", "new", bytes.NewReader(archive)); err != nil {
		w.t.Errorf("write to a directory of the machine: %v", err)
	}
	if data, err := os.ReadFile(w.shared() + "/dir/new"); err != nil || string(data) != "new" {
		w.t.Errorf("%q %v", data, err)
	}
	if err := w.host.WriteFiles(bg(), task, "/run/secrets/db/new", "new", bytes.NewReader(archive)); !errors.Is(err, host.ErrReadOnly) {
		w.t.Errorf("write to a secret: %v", err)
	}
}

// TestUnmountedDisk: a disk that the machine unmounts goes from the task that had it, too, where the machine's mounts are shared, as with systemd.
func TestUnmountedDisk(t *testing.T) {
	w := newHarness(t)
	shared := w.shared()
	disk := shared + "/dir/disk"
	if err := errors.Join(os.Mkdir(disk, 0o755), syscall.Mount(shared, shared, "", syscall.MS_BIND, "")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(shared, syscall.MNT_DETACH) })
	if err := errors.Join(syscall.Mount("", shared, "", syscall.MS_SHARED, ""), syscall.Mount("disk", disk, "tmpfs", 0, "")); err != nil {
		t.Fatal(err)
	}
	a := task("a", "sleep")
	a.Template.Mounts = []v1.Mount{{Path: "/machine", HostPath: shared + "/dir"}}
	w.set(a)
	s := w.awaitPhase("a", host.Running)
	has := func() bool {
		mounts, err := os.ReadFile("/proc/" + itoa(s.PID) + "/mounts")
		if err != nil {
			t.Fatal(err)
		}
		return strings.Contains(string(mounts), " /machine/disk ")
	}
	if !has() {
		t.Error("the task has no disk")
	}
	if err := syscall.Unmount(disk, 0); err != nil {
		t.Fatal(err)
	}
	if has() {
		t.Error("the task keeps the disk busy")
	}
}

// TestMountsThatCannotBe says what is wrong, and where.
func TestMountsThatCannotBe(t *testing.T) {
	w := newHarness(t)
	shared := w.shared()
	for _, c := range []struct {
		mount v1.Mount
		env   v1.EnvVar
		phase host.Phase
		want  string
	}{
		{mount: v1.Mount{Path: "/x", HostPath: "/etc"}, phase: host.Rejected, want: "node node-1 does not allow hostPath /etc; add --allow-host-path /etc to warren run there"},
		{mount: v1.Mount{Path: "/x", HostPath: shared + "/none"}, phase: host.Failed, want: "hostPath " + shared + "/none does not exist on node node-1"},
		{mount: v1.Mount{Path: "/x", Secret: "other"}, phase: host.Failed, want: "Secret/other has not reached node node-1 yet"},
		{mount: v1.Mount{Path: "/x", Secret: "db", Key: "none"}, phase: host.Rejected, want: `Secret/db has no key "none"; its keys are: password`},
		{mount: v1.Mount{Path: "/x", Config: "app", Template: true}, phase: host.Rejected, want: "Config/app, key conf, line 2: unknown variable {{ .Task.Colour }}"},
		{env: v1.EnvVar{Name: "A", Secret: "db", Key: "none"}, phase: host.Rejected, want: `Secret/db has no key "none"`},
	} {
		a := task("a", "sleep")
		a.Sources = []host.Source{delivered("Secret", "db", 1, "password", "x"), delivered("Config", "app", 1, "conf", "\n{{ .Task.Colour }}")}
		if a.Template.Mounts = []v1.Mount{c.mount}; c.env.Name != "" {
			a.Template.Mounts, a.Template.Env = nil, v1.Env{c.env}
		}
		w.set(a)
		if s := w.awaitPhase("a", c.phase); !strings.Contains(s.Message, c.want) {
			t.Errorf("%q, want %q", s.Message, c.want)
		}
		if _, err := os.Stat(shared + "/none"); err == nil {
			t.Error("a path was made on the machine")
		}
		w.set()
		w.awaitNone()
	}
	w.assertClean()
}

// found lists the files below a directory with a text, and the processes that show it. What is mounted there is left out.
func found(t *testing.T, text string, dirs ...string) []string {
	t.Helper()
	out, err := exec.Command("grep", append([]string{"-rlFa", text}, dirs...)...).Output()
	if e := new(exec.ExitError); err != nil && (!errors.As(err, &e) || e.ExitCode() > 1 && len(e.Stderr) == 0) {
		t.Fatal(err)
	}
	return strings.Fields(string(out))
}

// TestSecretsAreNowhereElse looks for one in all that a node keeps, while a task has it and afterwards.
func TestSecretsAreNowhereElse(t *testing.T) {
	w := newHarness(t)
	a := task("a", "sleep")
	a.Sources = []host.Source{delivered("Secret", "db", 1, "password", "canary-7")}
	a.Template.Env = v1.Env{{Name: "PASSWORD", Secret: "db", Key: "password"}}
	a.Template.Mounts = []v1.Mount{{Secret: "db"}}
	w.set(a)
	s := w.awaitPhase("a", host.Running)
	secrets := w.host.paths.Secrets
	if got := found(t, "canary-7", secrets); len(got) != 2 {
		t.Errorf("in memory: %v", got)
	}
	if got := mountsBelow(t, secrets); len(got) != 1 {
		t.Errorf("mounted: %v", got)
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if _, options, _ := strings.Cut(string(mounts), " "+secrets+"/a tmpfs "); err != nil || !strings.HasPrefix(options, "rw,nosuid,nodev,noexec,") {
		t.Errorf("mounted with %.80q %v", options, err)
	}
	if info, err := os.Stat(secrets); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("%v %v", info, err)
	}
	for _, name := range found(t, "canary-7", w.data, w.run) {
		if !strings.HasPrefix(name, secrets+"/") {
			t.Errorf("%s has it", name)
		}
	}
	lines, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	environs, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, name := range append(lines, environs...) {
		if data, _ := os.ReadFile(name); bytes.Contains(data, []byte("canary-7")) && name != "/proc/"+itoa(s.PID)+"/environ" {
			t.Errorf("%s has it", name)
		}
	}
	again := func(after string) {
		w.startNext(&a)
		if got := w.see("a", "/run/secrets/db/password"); got["/run/secrets/db/password"].Text != "canary-7" {
			t.Errorf("after %s: %+v", after, got)
		}
	}
	if err := syscall.Kill(s.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	w.awaitPhase("a", host.Exited)
	w.until("it is gone with the process", func() bool { return len(mountsBelow(t, secrets)) == 0 && len(found(t, "canary-7", w.data, w.run)) == 0 })
	again("a kill of the task")
	w.reboot()
	w.awaitPhase("a", host.Exited)
	if got := found(t, "canary-7", w.data, w.run); len(got) > 0 {
		t.Errorf("a reboot leaves %v", got)
	}
	again("a reboot")
}

// TestSecretsAfterAKill: warren is killed, and what nobody wants any more goes with the next start.
func TestSecretsAfterAKill(t *testing.T) {
	w := withImage(t)
	a, b := task("a", "follow", "/run/secrets/db/password"), task("b", "sleep")
	a.Sources = []host.Source{delivered("Secret", "db", 1, "password", "one")}
	a.Template.Mounts = []v1.Mount{{Secret: "db", OnChange: v1.ChangeSignals}}
	b.Sources, b.Template.Mounts = a.Sources, []v1.Mount{{Secret: "db"}}
	c := w.child()
	c.set(a, b)
	before := c.await("both run", allIn(host.Running, 2))
	c.kill()
	a.Sources = []host.Source{delivered("Secret", "db", 2, "password", "two")}
	w.open()
	w.until("one is seen", func() bool { return slices.Equal(texts(w.log("a")), []string{"one"}) }) // and the signal is listened for
	w.set(a)
	w.await("one is gone", func(s []host.State) bool { return len(s) == 1 && s[0].PID == before[0].PID })
	w.until("the change is seen", func() bool { return slices.Equal(texts(w.log("a")), []string{"one", "two"}) })
	if got := mountsBelow(t, w.host.paths.Secrets); len(got) != 1 {
		t.Errorf("mounted: %v", got)
	}
	w.set()
	w.awaitNone()
	w.assertClean()
}

func texts(lines []host.LogLine) (out []string) {
	for _, l := range lines {
		out = append(out, l.Text)
	}
	return out
}

// TestChangeWhileATaskRuns: a mount that follows its source gets the new files, then the task its signal; others stay as they are.
func TestChangeWhileATaskRuns(t *testing.T) {
	w := newHarness(t)
	a := task("a", "follow", "/etc/app/conf")
	version := func(n int64, text string) []host.Source {
		return []host.Source{delivered("Config", "app", n, "conf", text), delivered("Config", "quiet", n, "conf", text), delivered("Secret", "db", 1, "password", text)}
	}
	a.Sources = version(1, "one")
	a.Template.Mounts = []v1.Mount{{Path: "/etc/app", Config: "app", OnChange: v1.ChangeSignals}, {Path: "/etc/quiet", Config: "quiet", OnChange: v1.ChangeSilent}, {Secret: "db"}}
	w.set(a)
	first := w.awaitPhase("a", host.Running)
	w.until("one is seen", func() bool { return slices.Equal(texts(w.log("a")), []string{"one"}) }) // and the signal is listened for
	for n, text := range []string{"two", "three"} {
		a.Sources = version(int64(n)+2, text)
		w.set(a)
		w.until(text+" is seen", func() bool { return slices.Equal(texts(w.log("a")), []string{"one", "two", "three"}[:n+2]) })
	}
	a.Sources = version(9, "three") // the same again
	w.set(a)
	seen := w.see("a", "/etc/quiet/conf", "/run/secrets/db/password")
	if seen["/etc/quiet/conf"].Text != "three" || seen["/run/secrets/db/password"].Text != "one" {
		t.Errorf("%+v", seen)
	}
	want := "the files of Config/app and Config/quiet were replaced, and it got SIGHUP"
	w.until("both changes are told", func() bool { return len(w.events.of(host.ReasonFilesReplaced)) >= 2 }) // after the signals
	if got := w.events.of(host.ReasonFilesReplaced); !slices.Equal(got, []string{want, want}) {
		t.Errorf("told %q", got)
	}
	if s := w.awaitPhase("a", host.Running); s.PID != first.PID {
		t.Error("it was started again")
	}
	w.set()
	began := time.Now()
	w.awaitNone()
	t.Logf("gone after %v", time.Since(began))
}
