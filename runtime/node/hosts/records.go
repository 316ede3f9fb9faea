package hosts

import (
	"context"
	"fmt"

	"warren.io/warren/apis/rpc"
	"warren.io/warren/runtime/explain/usage"
	"warren.io/warren/runtime/policy/fence"
)

// History returns what a node, "" for this one, remembers about the last day.
func (h *Hosts) History(ctx context.Context, node string, r *rpc.HistoryRequest) (*rpc.HistoryResponse, error) {
	machine, err := h.ofNode(ctx, node)
	if err != nil {
		return nil, err
	}
	return machine.(usage.Source).History(ctx, "", r)
}

// Refusals implements fence.Recorder for the tasks of any node.
func (h *Hosts) Refusals(ctx context.Context, task string) ([]fence.Refusal, error) {
	machine, err := h.OfTask(ctx, task)
	if err != nil {
		return nil, err
	}
	if recorder, ok := machine.(fence.Recorder); ok {
		return recorder.Refusals(ctx, task)
	}
	return nil, fmt.Errorf("refusals: %w", rpc.ErrNotServed)
}
