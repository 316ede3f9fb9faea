package fencerules

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"warren.io/warren/runtime/internal/osfile"
)

// taskFile is the file for the address of a task with rules. It tells the DNS server which names matter, and the next
// warren which rules to keep.
type taskFile struct {
	Task
	// Written differs with each write. The sets of the task may have been emptied before one.
	Written int64 `json:"written"`
}

func dirOf(runDir string) string { return filepath.Join(runDir, "fences") }

func pathOf(runDir string, at netip.Addr) string { return filepath.Join(dirOf(runDir), at.String()) }

// writeTask removes the file of the zero Task.
func writeTask(runDir string, at netip.Addr, task Task) error {
	if task.ID == "" {
		return osfile.Remove(pathOf(runDir, at))
	}
	data, err := json.Marshal(taskFile{task, time.Now().UnixNano()})
	if err = errors.Join(err, os.MkdirAll(dirOf(runDir), 0o700)); err != nil {
		return err
	}
	return osfile.Replace(pathOf(runDir, at), data, 0o600)
}

func readTask(runDir string, at netip.Addr) (f taskFile, err error) {
	data, err := os.ReadFile(pathOf(runDir, at))
	if err == nil {
		err = json.Unmarshal(data, &f)
	}
	return f, err
}

func readTasks(runDir string) (map[netip.Addr]Task, error) {
	entries, err := os.ReadDir(dirOf(runDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the fences of tasks: %w", err)
	}
	all := map[netip.Addr]Task{}
	for _, e := range entries {
		at, err := netip.ParseAddr(e.Name())
		if err != nil { // a temporary file
			continue
		}
		// Only a power cut leaves a damaged file, and that has ended its task. The empty value has no link.
		f, err := readTask(runDir, at)
		if unreadable := new(fs.PathError); errors.As(err, &unreadable) {
			return nil, fmt.Errorf("read the fences of tasks: %w", err)
		}
		all[at] = f.Task
	}
	return all, nil
}

func removeFiles(runDir string) error { return os.RemoveAll(dirOf(runDir)) }
