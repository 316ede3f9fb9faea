package containers

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/machine/eviction"
	"warren.io/warren/runtime/host/volumes/shares"
)

// hostRunning returns the only worker of a host, which calls changed with the task's warning after each change.
func hostRunning(t *testing.T, task *host.Task, changed func(v1.TaskWarning)) *worker {
	t.Helper()
	w := &worker{want: task, state: host.State{Phase: host.Running}}
	h := &Host{env: &env{}, table: newTable(), short: &eviction.Supervisor{}}
	w.h, h.shares = h, &shares.Supervisor{}
	h.ready = true
	h.workers[task.Name] = w
	h.cfg.OnEvent = func(host.Event) {}
	h.cfg.OnChange = func() {
		states, err := h.Observe(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		changed(states[0].Warning)
	}
	return w
}

func TestWarningAboutFilesIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		task := &host.Task{
			Template: v1.TaskTemplate{Mounts: []v1.Mount{{Config: "menu", OnChange: v1.ChangeSilent}}},
			Sources:  []host.Source{{Source: v1.Source{Kind: v1.ConfigKind.Name, Name: "menu"}}},
		}
		var reasons []string
		w := hostRunning(t, task, func(w v1.TaskWarning) {
			task.Sources = nil // the next attempt has nothing to replace
			reasons = append(reasons, w.Reason)
			if w.Reason == "" {
				cancel()
			}
		})
		w.fileUpdater(host.State{}).Run(ctx) // the first attempt fails, because the task has no process
		if want := []string{host.ReasonFilesReplaced, ""}; !slices.Equal(reasons, want) {
			t.Errorf("reasons = %q, want %q", reasons, want)
		}
	})
}
