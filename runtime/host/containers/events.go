package containers

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/typeurl/v2"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/internal/delay"
)

// scoped returns a caller's context with our containerd namespace.
func (e *env) scoped(ctx context.Context) context.Context {
	return namespaces.WithNamespace(ctx, e.namespace)
}

// cleanupContext is for work that is finished even if the host is closed meanwhile.
func (e *env) cleanupContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(e.ctx), time.Minute)
}

// emit tells people something about this machine or a task.
func (e *env) emit(event host.Event) {
	if task, container, ok := strings.Cut(event.Task, "_"); ok { // a sidecar or init container of the task
		event.Task, event.Message = task, "container "+container+": "+event.Message
	}
	e.cfg.OnEvent(event)
}

// subscribe calls each with the events of our namespace that pass a filter, until ctx ends. It calls started whenever it begins to listen: earlier
// events are lost.
func (e *env) subscribe(ctx context.Context, filter string, started func(), each func(typeurl.Any)) {
	for ctx.Err() == nil {
		all, failed := e.client.EventService().Subscribe(ctx, filter)
		started()
		for open := true; open; {
			select {
			case event := <-all:
				if event.Namespace == e.namespace {
					each(event.Event)
				}
			case err := <-failed: // an existing containerd may be restarting
				e.log.V(1).Info("lost the event stream of containerd", "filter", filter, "cause", fmt.Sprint(err))
				open = false
			}
		}
		delay.Sleep(ctx, time.Second)
	}
}

// WatchImages calls changed, which must return at once, when ListImages may return something else, until ctx ends.
func (e *env) WatchImages(ctx context.Context, changed func()) {
	e.subscribe(e.scoped(ctx), `topic~="^/images/"`, changed, func(typeurl.Any) { changed() })
}
