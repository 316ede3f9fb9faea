package mounts

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestMissingHostData(t *testing.T) {
	dir := t.TempDir()
	p := &HostPaths{DataDir: t.TempDir(), Fixed: []string{dir}}
	task := host.Task{Template: v1.TaskTemplate{Mounts: []v1.Mount{{Path: "/data", HostPath: dir}}}}
	check := func(what string, err error, want string) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Missing(task); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: problem = %q, want %q", what, got, want)
		}
	}
	check("a first start", nil, "")
	task.HostData = []string{dir}
	lostFound := filepath.Join(dir, "lost+found")
	check("a new disk in a new machine", os.Mkdir(lostFound, 0o700), "is not on this machine")
	p.Remember(&task)
	check("its own machine", nil, "")
	unmount := errors.Join(os.Remove(lostFound), os.WriteFile(p.hostDisks().known, []byte(dir), 0o600))
	check("a bare mount point", unmount, "is not mounted")
	hadDisk := func(point string) error { return os.WriteFile(p.hostDisks().known, []byte(point), 0o600) }
	check("a disk with a similar name", hadDisk(dir[:len(dir)-1]), "")
	check("below a bare mount point", hadDisk(filepath.Dir(dir)), filepath.Dir(dir)+" is not mounted")
	check("a retired disk", nil, "remove its line from "+p.hostDisks().known)
	check("without its line", hadDisk(""), "")
	check("with its line", hadDisk(dir), "is not mounted")
	check("the way out", os.WriteFile(filepath.Join(dir, "empty"), nil, 0o600), "")
}

// After an upgrade the paths of tasks are trusted once.
func TestEarlierHostPathsAreTrustedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		earlier, later := t.TempDir(), t.TempDir()
		p := &HostPaths{DataDir: t.TempDir(), Fixed: []string{earlier, later}}
		bin := t.TempDir()
		start := func(paths ...string) {
			want := map[string]*host.Task{}
			for _, name := range paths {
				want[name] = &host.Task{Template: v1.TaskTemplate{Mounts: []v1.Mount{{Path: "/data", HostPath: name}}}}
			}
			p.Init(bin)
			p.MarkEarlier(want)
			synctest.Wait()
		}
		start(earlier)
		start(earlier, later)
		if first, second := p.hasHadHostPath(earlier), p.hasHadHostPath(later); !first || second {
			t.Errorf("marked = %t and %t, want only the first", first, second)
		}

		killed := errors.Join(os.Remove(p.hostPathMark(earlier)), os.WriteFile(p.pendingHostPaths(), []byte(earlier), 0o600))
		if killed != nil {
			t.Fatal(killed)
		}
		start(earlier, later)
		if first, second := p.hasHadHostPath(earlier), p.hasHadHostPath(later); !first || second {
			t.Errorf("after a kill: marked = %t and %t, want only the first", first, second)
		}
		if p.predatesHostPathMarks(bin) {
			t.Error("paths are still pending after a complete start")
		}
	})
}
