package containerd

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/moby/sys/signal"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containerd/internal/graceful"
	"warren.io/warren/runtime/host/containerd/sources"
	"warren.io/warren/runtime/host/internal/proc"
	"warren.io/warren/runtime/internal/delay"
)

// fileUpdater updates the files of a running task when their Secrets and Configs change, if its mounts ask for that.
type fileUpdater struct {
	h    *Host
	task host.State
	seen []host.Source
}

// run works until ctx ends, which is when the process has ended.
func (f *fileUpdater) run(ctx context.Context, w *worker) {
	for tries := 0; ctx.Err() == nil; {
		f.h.mu.Lock()
		want, changed := w.want, f.h.desiredChanged
		f.h.mu.Unlock()
		var again <-chan time.Time
		if want != nil && want.UID == f.task.UID {
			if err := f.update(ctx, *want); err != nil && ctx.Err() == nil {
				tries++
				f.h.setFilesProblem(w, err.Error())
				f.report(true, err.Error())
				again = time.After(delay.JitteredBackoff(tries, time.Second, 5*time.Minute))
			} else if err == nil {
				f.h.setFilesProblem(w, "")
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

func (f *fileUpdater) report(warning bool, text string) {
	f.h.log.Info("files of a running task", "task", f.task.Name, "what", text)
	f.h.emit(host.Event{Task: f.task.Name, Warning: warning, Reason: host.ReasonFilesReplaced, Message: text})
}

// update replaces files that have changed, and then sends the signals that the mounts ask for.
func (f *fileUpdater) update(ctx context.Context, want host.Task) error {
	follows := func(m v1.Mount) bool { return m.Follows() }
	if slices.Equal(f.seen, want.Sources) || !slices.ContainsFunc(want.Template.Mounts, follows) {
		return nil
	}
	f.seen = nil // an attempt that fails may leave files of both versions
	// An earlier run may have mounted the directory where this process does not see it, but the shim does.
	shim := strconv.Itoa(proc.Stat(f.task.PID).PPID)
	top, err := os.OpenRoot(filepath.Join("/proc", shim, "root", f.h.sources.Path(f.task.Name)))
	if err != nil {
		return fmt.Errorf("open the files of secrets and configs: %w", err)
	}
	defer func() { _ = top.Close() }()
	var changed []string
	for i := range want.Template.Mounts {
		m := &want.Template.Mounts[i]
		key, _ := m.Source()
		if !m.Follows() || !slices.ContainsFunc(want.Sources, func(s host.Source) bool { return s.Key() == key }) {
			continue
		}
		replaced, err := f.h.sources.Update(top, want, i)
		if err != nil {
			return fmt.Errorf("replace files of %s: %w", key, err)
		}
		if replaced {
			changed = append(changed, key.String())
		}
	}
	sent := ""
	err = sources.SendSignals(top, func(name string) error {
		err := f.signal(ctx, name)
		if err == nil {
			sent += ", and it got " + name
		}
		return err
	})
	if len(changed) > 0 {
		f.report(false, "the files of "+strings.Join(changed, " and ")+" were replaced"+sent)
	} else if sent != "" {
		f.report(false, "an earlier attempt has replaced its files"+sent)
	}
	if err == nil {
		f.seen = want.Sources
	}
	return err
}

func (f *fileUpdater) signal(ctx context.Context, name string) error {
	sig, err := signal.ParseSignal(name)
	if err != nil {
		return err
	}
	graceful.AwaitHandler(ctx, f.h.shutdown.now, f.task, sig)
	_, err = f.h.client.TaskService().Kill(ctx, &tasks.KillRequest{ContainerID: f.task.Name, Signal: uint32(sig)})
	if err = errgrpc.ToNative(err); err != nil {
		return fmt.Errorf("send %s: %w", name, err)
	}
	return nil
}
