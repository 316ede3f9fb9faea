package rollout

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store/memstore"
)

// serviceWith returns the service web with one task in some state.
func serviceWith(status v1.TaskStatus) (*v1.Service, *v1.Task) {
	service, task := meta.New[v1.Service]("web"), meta.New[v1.Task]("web-1-1")
	service.Spec.Image, service.Status = "shop:2", v1.ServiceStatus{Desired: 1, Tasks: 1, Updated: 1}
	task.Spec.Service, task.Spec.Slot, task.Spec.Image, task.Status = "web", 1, "shop:2", status
	if status.Ready {
		service.Status.Ready = 1
	}
	return service, task
}

func TestBriefWaitSaysWhyOnlyIfItIsLong(t *testing.T) {
	for name, x := range map[string]struct {
		task  v1.TaskStatus
		pulls []host.Pull
		want  string
	}{
		"pending": {task: v1.TaskStatus{Phase: v1.TaskPending, Message: "no node has room"}, want: "no node has room"},
		"pulling": {v1.TaskStatus{Phase: v1.TaskPreparing}, []host.Pull{{Refs: []string{"shop:2"}}}, ", pulling shop:2\n"},
	} {
		t.Run(name, func(t *testing.T) {
			for limit, lines := range map[time.Duration]int{quietTime / 2: 0, 3 * quietTime: 1} {
				synctest.Test(t, func(t *testing.T) {
					var out bytes.Buffer
					service, task := serviceWith(x.task)
					w := newRolloutWaiter(&ctl.Program{Err: &out, IsBrief: true, Now: time.Now}, []meta.Key{service.Key()}, nil)
					w.pulls = x.pulls
					if err := w.Run(t.Context(), idle{memstore.New(service, task)}, ctl.Timeout{Limit: limit, Total: true}); err == nil {
						t.Error("the wait has succeeded")
					}
					if got := out.String(); strings.Count(got, "\n") != lines || strings.Count(got, x.want) != lines {
						t.Errorf("within %s: got %q, want %d lines with %q", limit, got, lines, x.want)
					}
				})
			}
		})
	}
}

func TestBriefWaitErasesItsProgress(t *testing.T) {
	var out bytes.Buffer
	service, task := serviceWith(v1.TaskStatus{Phase: v1.TaskPreparing})
	w := newRolloutWaiter(&ctl.Program{Err: &out, IsBrief: true, Interactive: true, Now: time.Now}, []meta.Key{service.Key()}, nil)
	if err := w.takeAll([]meta.Object{service, task}); err != nil {
		t.Fatal(err)
	}
	service, task = serviceWith(v1.TaskStatus{Phase: v1.TaskRunning, Ready: true})
	if err := w.takeAll([]meta.Object{service, task}); !errors.Is(err, resource.ErrDone) {
		t.Fatal(err)
	}
	if want := "\r\x1b[Kservice/web: 0 of 1 ready, 1 Preparing\n\x1b[1A\x1b[J"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
