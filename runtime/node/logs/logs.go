// Package logs is a node's part in logs: it keeps its own, finds those of tasks, and writes bug reports.
package logs

import (
	"bytes"
	"context"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/machine/systemd"
	"warren.io/warren/runtime/internal/stall"
)

// Keep copies the log of this process to the run directory, which must exist.
func Keep(runDir string, log logr.Logger, buffer *LogBuffer) *NodeLog {
	l := openNodeLog(runDir, BootID(runDir))
	l.Journal = &readJournal{Program: "journalctl", BootID: kernelBootID(), Unit: ownUnit}
	if err := l.KeepCrashes(); err != nil {
		log.Error(err, "warrenctl node logs will not show a crash of this process")
	}
	if buffer != nil {
		buffer.CopyTo(Writer(l))
	}
	return l
}

func ownUnit(ctx context.Context) (string, error) {
	service, err := systemd.OwnService(ctx)
	if service == nil {
		return "", err
	}
	return service.Name, nil
}

// BootID tells one boot from another, also for a machine that shares its kernel and only loses its run directory.
func BootID(runDir string) string {
	machine, err := membership.MachineID(runDir)
	if err != nil {
		machine = "unknown"
	}
	return kernelBootID() + "-" + machine
}

func kernelBootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

// logTimeout is how long a line of the log may hold up the node. It is well below the timeout of heartbeats.
const logTimeout = 2 * time.Second

// Writer returns a writer for the log that drops lines while w hangs, as a file or journald does on a stalled disk.
func Writer(w io.Writer) io.Writer { return &logWriter{out: w} }

type logWriter struct {
	mu    sync.Mutex
	out   io.Writer
	guard stall.Guard
}

func (w *logWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	line = bytes.Clone(line)
	err := w.guard.Within(logTimeout, func() error {
		_, err := w.out.Write(line)
		return err
	})
	if err != nil {
		return 0, err
	}
	return len(line), nil
}
