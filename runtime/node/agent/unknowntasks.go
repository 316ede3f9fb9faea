package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
)

// UnknownTasks keeps tasks of this machine that a recovered store does not know. They were started after the backup, and may be what
// somebody needs most: they go on until the operator decides.
type UnknownTasks struct {
	Store  store.Store // of the managers
	Log    logr.Logger
	Record func(context.Context, control.Event)
	// Done is called once if all tasks are known.
	Done func() error

	mu    sync.Mutex
	names []string
}

// Checks warns about unknown tasks.
func (u *UnknownTasks) Checks(context.Context) []rpc.Check {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.names) == 0 {
		return nil
	}
	return []rpc.Check{{Name: "recovered", OK: true, Message: "warning: " + unknownMessage(u.names)}}
}

func unknownMessage(names []string) string {
	return fmt.Sprintf("tasks run here that the recovered store does not know: %s; to stop them: warren stop, warren recover --stop-unknown, warren run",
		strings.Join(names, ", "))
}

// known reports whether a task is in the store, even if it is being deleted.
func (u *UnknownTasks) known(ctx context.Context, s host.State) (bool, error) {
	o, err := u.Store.Get(ctx, meta.Key{Kind: v1.TaskKind.Name, Name: cmp.Or(s.Within, s.Name)})
	if errors.Is(err, store.ErrNotFound) {
		return false, nil
	}
	return err == nil && v1.ContainerUID(o.(*v1.Task)) == s.UID, err
}

func (u *UnknownTasks) found(ctx context.Context, names []string) {
	u.mu.Lock()
	u.names = names
	u.mu.Unlock()
	u.Log.Info("tasks run here that the recovered store does not know; they are left alone", "tasks", names)
	u.Record(ctx, control.Event{About: meta.Key{Kind: v1.ClusterKind.Name, Name: v1.ClusterName}, Warning: true, Reason: "UnknownTasks", Message: unknownMessage(names)})
}

// protect returns a host that does not stop unknown tasks.
func (u *UnknownTasks) protect(h host.Tasks) host.Tasks {
	return &protectedHost{Tasks: h, known: u.known, found: u.found, done: u.Done}
}

type protectedHost struct {
	host.Tasks
	known func(context.Context, host.State) (bool, error)
	found func(context.Context, []string)
	done  func() error

	any   bool // there were unknown tasks
	ended bool
}

// Set implements host.Tasks.
func (h *protectedHost) Set(ctx context.Context, want []host.Task) error {
	if h.ended {
		return h.Tasks.Set(ctx, want)
	}
	seen, err := h.Observe(ctx)
	if err != nil {
		return err
	}
	want, names, err := h.addUnknown(ctx, want, seen)
	if err != nil {
		return err
	}
	switch {
	case !h.any && len(names) == 0:
		if err := h.done(); err != nil {
			return err
		}
		h.ended = true
	case !h.any:
		h.any = true
		h.found(ctx, names)
	}
	return h.Tasks.Set(ctx, want)
}

// addUnknown adds what runs and is unknown. A wanted task of the same name, which a store that went back may have, has to wait.
func (h *protectedHost) addUnknown(ctx context.Context, want []host.Task, seen []host.State) (all []host.Task, names []string, err error) {
	for _, s := range seen {
		same := func(t host.Task) bool { return t.Name == s.Name }
		if i := slices.IndexFunc(want, same); s.Phase == host.Stopping || i >= 0 && want[i].UID == s.UID {
			continue
		}
		known, err := h.known(ctx, s)
		if err != nil {
			return nil, nil, err
		}
		if known {
			continue
		}
		names = append(names, s.Name)
		want = append(slices.DeleteFunc(want, same), host.Task{Name: s.Name, UID: s.UID, Attempt: s.Attempt, Failures: s.Failures})
	}
	return want, names, nil
}
