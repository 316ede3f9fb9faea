package mounts

import (
	"io/fs"
	"os"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// The permissions that an init container gives a directory last for the task, even if it is still empty. The next task begins anew.
func TestInitContainerChoosesTheMode(t *testing.T) {
	mk := &Maker{}
	mk.Paths.EmptyDirs = t.TempDir()
	template := v1.TaskTemplate{FSGroup: new(int64(os.Getgid())), Mounts: []v1.Mount{{Path: "/data", EmptyDir: &v1.EmptyDir{Name: "data"}}}}
	start := func(container host.Task, want fs.FileMode) string {
		t.Helper()
		container.Template = template
		made := &Set{}
		if err := mk.mountEmptyDirs(made, container); err != nil {
			t.Fatal(err)
		}
		if err := applyFSGroup(&template, made.List, emptyDirsOf(mk.Paths, container)); err != nil {
			t.Fatal(err)
		}
		dir := made.List[0].Source
		if info, err := os.Stat(dir); err != nil {
			t.Fatal(err)
		} else if info.Mode() != fs.ModeDir|want {
			t.Errorf("%s finds %s, want %s", container.Name, info.Mode(), fs.ModeDir|want)
		}
		return dir
	}
	if err := os.Chmod(start(host.Task{Name: "db-1-1_init", Within: "db-1-1", UID: 1}, fs.ModeSetgid|0o777), 0o700); err != nil {
		t.Fatal(err)
	}
	start(host.Task{Name: "db-1-1", UID: 1}, 0o700)
	start(host.Task{Name: "db-1-1", UID: 2}, fs.ModeSetgid|0o777)
}
