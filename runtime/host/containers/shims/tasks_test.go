package shims

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	tasktypes "github.com/containerd/containerd/api/types/task"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"google.golang.org/grpc"
)

// slowTasks is a task service that lists nothing. Get fails with err until a given time, and then finds the task running.
type slowTasks struct {
	tasks.TasksClient
	err   error
	until time.Time
}

func (slowTasks) List(context.Context, *tasks.ListTasksRequest, ...grpc.CallOption) (*tasks.ListTasksResponse, error) {
	return &tasks.ListTasksResponse{}, nil
}

func (s slowTasks) Get(context.Context, *tasks.GetRequest, ...grpc.CallOption) (*tasks.GetResponse, error) {
	if time.Now().Before(s.until) {
		return nil, errgrpc.ToGRPC(s.err)
	}
	return &tasks.GetResponse{Process: &tasktypes.Process{Status: tasktypes.Status_RUNNING}}, nil
}

func TestProcessesOfUnlistedTasks(t *testing.T) {
	for _, tt := range []struct {
		name        string
		err         error
		failsFor    time.Duration
		wantRunning bool
		wantErr     bool
	}{
		{name: "slow shim", err: context.DeadlineExceeded, failsFor: HungTimeout / 2, wantRunning: true},
		{name: "hung shim", err: context.DeadlineExceeded, failsFor: HungTimeout * 3 / 2},
		{name: "gone", err: errdefs.ErrNotFound, failsFor: HungTimeout / 2},
		{name: "containerd down", err: errdefs.ErrUnavailable, failsFor: time.Hour, wantErr: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				service := slowTasks{err: tt.err, until: time.Now().Add(tt.failsFor)}
				c, err := client.New("", client.WithServices(client.WithTaskClient(service)))
				if err != nil {
					t.Fatal(err)
				}
				s := &Set{Ctx: t.Context(), Client: c, External: "containerd.sock"}
				procs, err := s.Statuses(t.Context(), []containers.Container{{ID: "a"}, {ID: "b"}})
				if (err != nil) != tt.wantErr {
					t.Fatalf("error = %v, want one: %v", err, tt.wantErr)
				}
				for i := range 2 {
					if running := procs[i].GetStatus() == tasktypes.Status_RUNNING; running != tt.wantRunning {
						t.Errorf("process %d: running = %v, want %v", i, running, tt.wantRunning)
					}
				}
			})
		})
	}
}
