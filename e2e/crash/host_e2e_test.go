//go:build e2e

package crash

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/containerd/v2/core/snapshots"

	"warren.io/warren/e2e/testbed"
	"warren.io/warren/runtime/host/network/dns"
)

// checkMachine checks that exactly what the tasks need is on the machine.
func (s *observation) checkMachine(ctx context.Context, n *node) {
	names := make([]string, len(s.objects))
	pids := map[int]string{}
	for i, t := range s.objects {
		names[i] = t.Metadata.Name
		pids[t.Status.PID] = t.Metadata.Name
	}
	if len(pids) != len(names) {
		s.complain("two tasks claim one process: %v", pids)
	}
	orphans, err := n.FindOrphans(names...)
	if err != nil {
		s.complain("%v", err)
	}
	s.problems = append(s.problems, orphans...)
	s.checkProcesses(n, names, pids)
	s.checkFolders(n, names)
	s.checkMounts(n)
	if err := s.checkContainerd(ctx, n, pids); err != nil {
		s.complain("look at containerd: %v", err)
	}
}

// checkProcesses checks that each task has one shim, and the process in its status.
func (s *observation) checkProcesses(n *node, names []string, pids map[int]string) {
	all, err := n.Processes()
	if err != nil {
		s.complain("%v", err)
		return
	}
	shims, running, answering := map[string]int{}, map[string]bool{}, 0
	shimProcesses := 0
	for _, p := range all {
		switch p.Kind {
		case testbed.Shim:
			shimProcesses++
			for _, task := range p.Tasks() {
				shims[task]++
			}
		case testbed.Task:
			running[p.Task] = running[p.Task] || pids[p.PID] == p.Task
		case testbed.Other:
			if len(p.Args) > 1 && p.Args[0] == "warren" && p.Args[1] == dns.ProcessName {
				answering++
				continue
			}
			s.complain("process %d is of nobody: %q", p.PID, p.Args)
		}
	}
	sockets := append(entries(filepath.Join(n.RunDir, "s")), entries(filepath.Join(n.RunDir, "shims"))...)
	if len(sockets) != shimProcesses {
		s.complain("there are %d sockets for %d shims", len(sockets), shimProcesses)
	}
	if answering > 1 {
		s.complain("%d processes answer for names", answering)
	}
	for _, name := range names {
		if shims[name] != 1 || !running[name] {
			s.complain("task %s has %d shims; its process runs: %t", name, shims[name], running[name])
		}
	}
}

// checkFolders checks the places with one folder for each task.
func (s *observation) checkFolders(n *node, names []string) {
	want := slices.Sorted(slices.Values(names))
	for _, dir := range []string{
		filepath.Join(n.DataDir, "logs"), filepath.Join(n.RunDir, "tasks"), filepath.Join(n.RunDir, "netns"),
		filepath.Join(n.RunDir, "containerd", "io.containerd.runtime.v2.task", namespace),
	} {
		got := slices.DeleteFunc(entries(dir), func(name string) bool { return name == ".kept" }) // logs of removed tasks
		if !slices.Equal(got, want) {
			s.complain("folder %s has %v, should have %v", dir, got, want)
		}
	}
}

func entries(dir string) (names []string) {
	all, _ := os.ReadDir(dir)
	for _, e := range all {
		names = append(names, e.Name())
	}
	return names
}

// checkMounts reports paths that are mounted twice.
func (s *observation) checkMounts(n *node) {
	raw, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		s.complain("%v", err)
	}
	at := map[string]int{}
	for line := range strings.Lines(string(raw)) {
		if f := strings.Fields(line); len(f) > 4 && strings.HasPrefix(f[4], n.RunDir+"/") {
			at[f[4]]++
		}
	}
	for point, times := range at {
		if times > 1 {
			s.complain("%s is mounted %d times", point, times)
		}
	}
}

const (
	namespace   = "warren" // of containerd
	snapshotter = "overlayfs"
)

// checkContainerd checks that each task has one container, task and root file system, and that nothing protects leftovers.
func (s *observation) checkContainerd(ctx context.Context, n *node, pids map[int]string) error {
	c, err := client.New(filepath.Join(n.RunDir, "containerd", "containerd.sock"), client.WithDefaultNamespace(namespace))
	if err != nil {
		return err
	}
	defer c.Close()
	containers, err := c.Containers(ctx)
	if err != nil {
		return err
	}
	roots := map[string]bool{}
	for _, container := range containers {
		root, err := s.checkContainer(ctx, container, pids)
		if err != nil {
			return err
		}
		roots[root] = true
	}
	if len(containers) != len(pids) {
		s.complain("there are %d containers for %d tasks", len(containers), len(pids))
	}
	kept, err := c.LeasesService().List(ctx)
	if len(kept) > 0 {
		s.complain("there are leases: %v", kept)
	}
	if err != nil {
		return err
	}
	return errors.Join(s.checkSnapshots(ctx, n, c, roots), s.checkContent(ctx, n, c))
}

// checkContent compares containerd's records of what images are made of with the files on the disk.
func (s *observation) checkContent(ctx context.Context, n *node, c *client.Client) error {
	records := 0
	err := c.ContentStore().Walk(ctx, func(content.Info) error { records++; return nil })
	dir := filepath.Join(n.DataDir, "containerd", "io.containerd.content.v1.content")
	files, pending := entries(filepath.Join(dir, "blobs", "sha256")), entries(filepath.Join(dir, "ingest"))
	if len(files) != records || len(pending) > 0 {
		s.complain("%s has %d files for %d records, and half-written %v", dir, len(files), records, pending)
		err = errors.Join(err, collect(ctx, c))
	}
	return err
}

func (s *observation) checkContainer(ctx context.Context, c client.Container, pids map[int]string) (root string, err error) {
	info, err := c.Info(ctx)
	if err != nil {
		return "", err
	}
	task, err := c.Task(ctx, nil)
	if err != nil {
		return "", fmt.Errorf("task of container %s: %w", c.ID(), err)
	}
	status, err := task.Status(ctx)
	if err != nil {
		return "", fmt.Errorf("task of container %s: %w", c.ID(), err)
	}
	if pids[int(task.Pid())] != c.ID() || status.Status != client.Running {
		s.complain("container %s is %s as process %d, which should be of task %q", c.ID(), status.Status, task.Pid(), pids[int(task.Pid())])
	}
	return info.SnapshotKey, nil
}

// checkSnapshots compares root file systems with containers, and containerd's records with the folders on the disk.
func (s *observation) checkSnapshots(ctx context.Context, n *node, c *client.Client, roots map[string]bool) error {
	records := 0
	err := c.SnapshotService(snapshotter).Walk(ctx, func(_ context.Context, info snapshots.Info) error {
		records++
		if info.Kind == snapshots.KindActive && !roots[info.Name] {
			s.complain("root file system %s is of nobody", info.Name)
		}
		delete(roots, info.Name)
		return nil
	})
	for root := range roots {
		s.complain("root file system %s is missing", root)
	}
	dir := filepath.Join(n.DataDir, "containerd", "io.containerd.snapshotter.v1."+snapshotter, "snapshots")
	if got := entries(dir); len(got) != records {
		s.complain("%s has %v for %d snapshots", dir, got, records)
		err = errors.Join(err, collect(ctx, c))
	}
	return err
}

// collect triggers containerd's garbage collection, which would start by itself some seconds later. What it does not find now it never
// would.
func collect(ctx context.Context, c *client.Client) error {
	lease, err := c.LeasesService().Create(ctx, leases.WithRandomID())
	if err != nil {
		return err
	}
	return c.LeasesService().Delete(ctx, lease, leases.SynchronousDelete)
}
