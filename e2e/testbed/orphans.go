package testbed

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/runtime/host/network/netif"
)

// Orphans lists what is on the machine for this host and belongs to none of the tasks: links, namespaces, mounts, cgroups, task
// directories, and processes of shims, runc and tasks. It must be empty for every settled node. The node itself and processes started by a
// test are not orphans. containerd's own records are not examined.
func (h *Host) Orphans(t testing.TB, tasks ...string) []string {
	t.Helper()
	found, err := h.FindOrphans(tasks...)
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// FindOrphans is Orphans for repeated checks: what cannot be read now may be gone at the next check.
func (h *Host) FindOrphans(tasks ...string) ([]string, error) {
	var all []string
	for _, look := range []func(*Host, []string) ([]string, error){orphanLinks, orphanFiles, orphanMounts, orphanCgroups, orphanProcesses} {
		found, err := look(h, tasks)
		if err != nil {
			return all, fmt.Errorf("look for orphans on %s: %w", h.Name, err)
		}
		all = append(all, found...)
	}
	return all, nil
}

func orphanLinks(h *Host, tasks []string) (found []string, err error) {
	ns, err := netif.NamespaceHandle(h.NetNS)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	links, err := ns.LinkList()
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		task := l.Attrs().Alias[strings.LastIndexByte(l.Attrs().Alias, '/')+1:]
		if strings.HasPrefix(l.Attrs().Name, "wv") && !slices.Contains(tasks, task) {
			found = append(found, fmt.Sprintf("link %s of task %q", l.Attrs().Name, task))
		}
	}
	return found, nil
}

// taskFiles are the places in the run directory with an entry for each task.
var taskFiles = []string{"netns/*", "tasks/*", "runc/*/*", "containerd/io.containerd.runtime.v2.task/*/*", "containerd/state/io.containerd.runtime.v2.task/*/*"}

func orphanFiles(h *Host, tasks []string) (found []string, err error) {
	for _, pattern := range taskFiles {
		paths, err := filepath.Glob(filepath.Join(h.RunDir, pattern))
		if err != nil {
			return nil, err
		}
		for _, p := range paths {
			if text := "file " + p; !slices.Contains(tasks, filepath.Base(p)) && !slices.Contains(found, text) {
				found = append(found, text)
			}
		}
	}
	return found, nil
}

func orphanMounts(h *Host, tasks []string) (found []string, err error) {
	for _, dir := range []string{h.DataDir, h.RunDir} {
		points, err := mountsBelow(dir)
		if err != nil {
			return nil, err
		}
		for _, p := range points {
			if p != h.DataDir && !ofTask(strings.TrimPrefix(p, dir), tasks) {
				found = append(found, "mount "+p)
			}
		}
	}
	return found, nil
}

func orphanCgroups(h *Host, tasks []string) (found []string, err error) {
	dirs, err := cgroupsOf(h.Instance)
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		if filepath.Base(dir) != cgroupName(h.Instance) && !ofTask(dir, tasks) {
			found = append(found, "cgroup "+dir)
		}
	}
	return found, nil
}

func orphanProcesses(h *Host, tasks []string) (found []string, err error) {
	processes, err := h.Processes()
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{}
	for _, p := range processes {
		if p.Kind != Shim && p.Kind != Runc && p.Kind != Task {
			continue
		}
		owners := p.Tasks()
		if len(owners) == 0 {
			owners = []string{""}
		}
		for _, task := range owners {
			twice := p.Kind == Shim && seen[task]
			if !slices.Contains(tasks, task) || twice {
				found = append(found, fmt.Sprintf("%s %d of task %q: %s", p.Kind, p.PID, task, strings.Join(p.Args, " ")))
			}
			seen[task] = seen[task] || p.Kind == Shim
		}
	}
	return found, nil
}

// ofTask reports whether a part of the path is the name of a task.
func ofTask(path string, tasks []string) bool {
	return slices.ContainsFunc(strings.Split(path, "/"), func(part string) bool { return slices.Contains(tasks, part) })
}
