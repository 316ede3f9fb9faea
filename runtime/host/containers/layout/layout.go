// Package layout names the files and directories that a host keeps for its containers.
package layout

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// maxSocketDir is how long containerd allows the directory of the shims' sockets to be. With it, their names must fit into 108 bytes.
const maxSocketDir = 42

// Paths are all places that a host uses.
type Paths struct {
	Data, Run                         string // DATA_DIR and RUN_DIR, as absolute paths
	Bin, Logs, EmptyDirs              string // in DATA_DIR
	ContainerdRoot                    string // in DATA_DIR
	ContainerdState, TempMounts, Runc string // in RUN_DIR
	Tasks, Commands, Secrets          string // in RUN_DIR
	BinCopies                         string // in RUN_DIR
	Socket, ShimSockets               string
	SharedSockets                     string // of shared shims
	ShortRun                          string // has the sockets if RUN_DIR is too long for them
}

// New returns the paths of the node with these directories.
func New(dataDir, runDir, instance string) (Paths, error) {
	data, err := filepath.Abs(dataDir)
	if err != nil {
		return Paths{}, fmt.Errorf("find data directory: %w", err)
	}
	run, err := filepath.Abs(runDir)
	if err != nil {
		return Paths{}, fmt.Errorf("find run directory: %w", err)
	}
	p := Paths{
		Data: data, Run: run,
		Bin: filepath.Join(data, "bin"), Logs: filepath.Join(data, "logs"), ContainerdRoot: filepath.Join(data, "containerd"),
		ContainerdState: filepath.Join(run, "containerd"), TempMounts: filepath.Join(run, "containerd", "tmpmounts"), Runc: filepath.Join(run, "runc"),
		Tasks: filepath.Join(run, "tasks"), Commands: filepath.Join(run, "exec"), Secrets: filepath.Join(run, "secrets"),
		EmptyDirs: filepath.Join(data, "emptydirs"), BinCopies: filepath.Join(run, "bin"),
	}
	sockets := run
	if len(run)+len("/s") > maxSocketDir {
		sockets = "/run/warren-" + instance
		p.ShortRun = sockets
	}
	p.Socket = filepath.Join(sockets, "containerd", "containerd.sock")
	p.ShimSockets = filepath.Join(sockets, "s")
	p.SharedSockets = filepath.Join(sockets, "shims")
	return p, nil
}

// Make makes our own directories. containerd and runc make theirs.
func (p Paths) Make() error {
	for _, dir := range []string{p.Bin, p.Logs, p.Tasks, filepath.Dir(p.Socket), p.ShimSockets, p.TempMounts} {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return fmt.Errorf("create directory: %w", err)
		}
	}
	return nil
}

// TaskLogs returns the directory of a container's log.
func (p Paths) TaskLogs(task string) string { return filepath.Join(p.Logs, task) }

// TaskFiles returns the directory of a container's files that a reboot removes.
func (p Paths) TaskFiles(task string) string { return filepath.Join(p.Tasks, task) }

// RecordCopy returns the file with a copy of a container's record.
func (p Paths) RecordCopy(task string) string { return filepath.Join(p.Tasks, task, "container.json") }

// OOMKills returns the file that counts the OOM kills that were reported.
func (p Paths) OOMKills(task string) string { return filepath.Join(p.Tasks, task, "memory-kills") }

// Eviction returns the file that says why a container is being evicted.
func (p Paths) Eviction(task string) string { return filepath.Join(p.Tasks, task, "eviction.json") }

// VolumeStop exists while a container's process is being stopped for a restore. It outlasts a restart of warren.
func (p Paths) VolumeStop(task string) string { return filepath.Join(p.Tasks, task, "volume-stop") }

// Marker returns a file that exists while the container of a task is being made. A container without a running task was interrupted if the file is
// there. If not, the task was lost in a reboot, which empties RUN_DIR.
func (p Paths) Marker(task string) string { return filepath.Join(p.Tasks, task, "creating") }

// SharedShm returns where runc finds the /dev/shm of another task while it makes a container. That is not among the
// container's files: after a kill -9, their removal would empty it.
func (p Paths) SharedShm(container string) string {
	return filepath.Join(p.TempMounts, "shm-"+container)
}

// TaskEmptyDirs returns the directory that all containers of a task share.
func (p Paths) TaskEmptyDirs(task string, uid int64) string {
	return filepath.Join(p.EmptyDirs, task, strconv.FormatInt(uid, 10))
}

// IsBelow reports whether a clean path is a directory or lies below it.
func IsBelow(name, dir string) bool {
	return strings.HasPrefix(name+"/", strings.TrimSuffix(dir, "/")+"/")
}
