package tasks

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// Leaders cut the message at these words, so that what they report does not change with each attempt.
func TestRestartMessageForLeaders(t *testing.T) {
	service := meta.New[v1.Service]("web")
	service.Spec.Default()
	task := meta.New[v1.Task]("web-1-1")
	task.Spec.TaskTemplate = service.Spec.TaskTemplate
	now := time.Unix(1e9, 0)

	var d decision
	d.restart(task, &host.State{Phase: host.Exited, ExitCode: 1, ExitedAt: now}, 1, now)
	if want := "exited with code 1; started again at "; !strings.HasPrefix(d.status.Message, want) {
		t.Errorf("message = %q, want it to begin with %q", d.status.Message, want)
	}
}

// Managers tell by the first word whether a message is active or passive.
func TestExitMessagesForManagers(t *testing.T) {
	for want, s := range map[string]host.State{
		"exited ":     {ExitCode: 1},
		"killed by ":  {ExitCode: 137},
		"killed for ": {OOMKilled: true},
		"lost ":       {Reason: host.ReasonLost},
	} {
		if got := describe(&s); !strings.HasPrefix(got, want) {
			t.Errorf("message = %q, want it to begin with %q", got, want)
		}
	}
}

// Managers find the container whose log explains a failure by its name in the message.
func TestContainerMessagesForManagers(t *testing.T) {
	helper := []v1.Container{{Name: "helper"}}
	for want, template := range map[string]v1.TaskTemplate{
		"init container helper: no such user": {InitContainers: helper},
		"sidecar helper: no such user":        {Sidecars: helper},
	} {
		service := meta.New[v1.Service]("web")
		service.Spec.TaskTemplate = template
		service.Spec.Default()
		task := meta.New[v1.Task]("web-1-1")
		task.Spec.TaskTemplate = service.Spec.TaskTemplate
		seen := []host.State{
			{Name: "web-1-1_helper", Within: "web-1-1", Attempt: 1, Phase: host.Rejected, Message: "no such user"},
		}

		d := decision{wanted: true, want: host.Task{Attempt: 1}}
		d.otherContainers(task, nil, seen, time.Unix(1e9, 0), nil)
		if d.status.Message != want {
			t.Errorf("message = %q, want %q", d.status.Message, want)
		}
	}
}

// Managers take any other message with the reason Prepared for a wait for room.
func TestWaitMessageForManagers(t *testing.T) {
	task := meta.New[v1.Task]("db-1-2")
	task.Spec.Mounts = []v1.Mount{{Volume: "data", Path: "/data"}}

	d := decision{wanted: true, want: host.Task{Attempt: 1}}
	d.status.Reason = v1.ReasonPrepared
	old := meta.New[v1.Task]("export-1")
	old.Spec = v1.TaskSpec{Service: "export.job", Stop: v1.StopSuspended, TaskTemplate: task.Spec.TaskTemplate}
	d.waitForWriters(task, nil, []*v1.Task{old}, processes{of: map[string]bool{"export-1": true}})
	if want := "waits until "; !strings.HasPrefix(d.status.Message, want) {
		t.Errorf("message = %q, want it to begin with %q", d.status.Message, want)
	}
}
