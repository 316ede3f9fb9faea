package containerd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-logr/logr"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestMissingHostData(t *testing.T) {
	dir := t.TempDir()
	e := &env{cfg: Config{DataDir: t.TempDir(), HostPaths: []string{dir}}, log: logr.Discard()}
	task := host.Task{Template: v1.TaskTemplate{Mounts: []v1.Mount{{Path: "/data", HostPath: dir}}}}
	check := func(what string, err error, want string) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if got := e.missingHostData(task); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: problem = %q, want %q", what, got, want)
		}
	}
	check("a first start", nil, "")
	task.HostData = []string{dir}
	lostFound := filepath.Join(dir, "lost+found")
	check("a new disk in a new machine", os.Mkdir(lostFound, 0o700), "is not on this machine")
	e.rememberHostData(&task)
	check("its own machine", nil, "")
	unmount := errors.Join(os.Remove(lostFound), os.WriteFile(e.hostDisks().known, []byte(dir), 0o600))
	check("a bare mount point", unmount, "is not mounted")
	check("the way out", os.WriteFile(filepath.Join(dir, "empty"), nil, 0o600), "")
}
