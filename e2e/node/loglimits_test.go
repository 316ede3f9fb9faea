//go:build e2e

package node

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

// unlimitedLog is for tasks that write more than the burst, and must lose nothing.
const unlimitedLog = "logging: {maxRate: 10Gi}\n"

func TestLogLoop(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	began := time.Now()
	w.Apply(service("loop", image+`args: [-lines, "-1", -rate, "20000", -width, "1000"]`), "--wait")
	w.Await("why tells of the loss", func() bool {
		return strings.Contains(w.Ctl("why", "service/loop"), "were dropped for exceeding 256Ki per second")
	})
	contains(t, "why", w.Ctl("why", "service/loop"), "is healthy", "logging.maxRate")
	contains(t, "log", w.Ctl("logs", "loop-1-1", "--tail", "2000"), "lines of output were dropped")
	w.Await("top shows the writes", func() bool { return mebibytes(row(t, w.Ctl("top", "tasks"), "loop-1-1")["WRITTEN"]) > 0.1 })
	written := readMetrics(w)[`warren_task_disk_io_bytes_total{direction="written",service="loop",task="loop-1-1"}`] / (1 << 20)
	if most := 31 + time.Since(began).Seconds()/4; written < 30 || written > most {
		t.Errorf("the task has written %.1f MiB, want 30 to %.1f", written, most)
	}
}

func TestLogLimits(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	const dump = `args: [-lines, "4000", -width, "10000", -exit, "1"]` + "\n" // more than the burst of a service
	w.Apply(service("crash", image+dump+"restart: {delay: 100ms, maxAttempts: 1, window: 1h}\nlogging: {maxRate: 1Ki}") +
		service("small", image+dump+"restart: {policy: Never}\nlogging: {maxSize: 100k, maxFiles: 5}") +
		service("mute", image+dump+"restart: {policy: Never}\nlogging: {disabled: true}") +
		"---\napiVersion: warren.io/v1\nkind: Job\nmetadata: {name: dump}\n" +
		`spec: {image: "warren.io/hello:1", args: [-lines, "4000", -width, "10000", -exit, "0"]}`)
	for _, name := range []string{"crash", "small", "mute"} {
		w.AwaitTask(name, "has failed", func(x v1.Task) bool { return x.Status.Phase == v1.TaskFailed })
	}
	if ends := strings.Count(w.Ctl("logs", "crash-1-1", "--tail", "100"), "line 4000 "); ends != 2 {
		t.Errorf("the last 100 lines have the ends of %d attempts, want 2: a restart gets no new burst", ends)
	}
	w.Await("why tells of the loss", func() bool { return strings.Contains(w.Ctl("why", "task/crash-1-1"), "OutputDropped") })
	files, _ := filepath.Glob(filepath.Join(w.DataDir, "logs", "small-1-1", "*.log"))
	if size := len(w.Ctl("logs", "small-1-1")); len(files) != 5 || size > 500_000 {
		t.Errorf("the log has %d bytes in %q, want at most 500k in 5 files", size, files)
	}
	contains(t, "description", w.Ctl("describe", "task/small-1-1"), "maxSize 100000, maxFiles 5")
	if r := w.Ctl("logs", "mute-1-1"); r != "warren: the output is discarded, since logging is disabled\n" {
		t.Errorf("a disabled log has %.200q", r)
	}
	w.Ctl("wait", "job/dump", "--for", "condition=Complete")
	if log := w.Ctl("logs", "job/dump"); strings.Contains(log, "dropped") || !strings.Contains(log, "line 4000 ") {
		t.Error("the job has lost lines")
	}
	if lines := strings.Count(w.Ctl("run", "--rm", hello1, "-lines", "4000", "-width", "10000", "-exit", "0"), "\n"); lines != 4000 {
		t.Errorf("run has printed %d lines, want 4000", lines)
	}
}
