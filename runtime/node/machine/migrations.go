package machine

import (
	"context"
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/node/machine/nodeops"
	"warren.io/warren/runtime/policy"
)

// migrationRisks names the migrations that a reboot of this node would leave half done.
func (o *Operations) migrationRisks(ctx context.Context, node string) (risks []string) {
	tasks, _ := nodeops.Within(ctx, lookTimeout, func(ctx context.Context) ([]meta.Object, error) {
		return manifest.ListKinds(ctx, o.Link.CacheOr(o.Store), v1.TaskKind.Name)
	})
	gate := policy.Gate{Now: time.Now(), Node: func(string) *v1.Node { return &v1.Node{} }}
	for _, object := range tasks {
		t := object.(*v1.Task)
		if t.Spec.Node == node && !gate.MayStop(t, policy.Dismissal).Passes() {
			risks = append(risks, fmt.Sprintf("migration %s is running, and would be left half done", t.Metadata.Name))
		}
	}
	return risks
}
