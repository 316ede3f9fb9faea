package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/policy/provenance"
)

func TestSnapshotsOfOneShotsDoNotPileUp(t *testing.T) {
	for name, c := range map[string]struct {
		client string
		want   int
	}{
		"beside a writer":            {},
		"awaited by a writer":        {client: "till"},
		"awaited by another service": {client: "screen", want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSchemaSite(t, byApply, nil)
			for _, n := range s.nodes {
				n.machine.Behavior = func(task host.Task) (b fake.Behavior) {
					if task.Service == "update" {
						b.Lives = 2 * time.Second
					}
					return b
				}
			}
			for version := 2; version <= 4; version++ {
				oneShot := oneShotService("update", fmt.Sprint("update:", version)).(*v1.Service)
				till := Service("till", fmt.Sprint("till:", version), 1, func(svc *v1.Service) { svc.Spec.Mounts = schemaMounts() })
				oneShot.Spec.Mounts = schemaMounts()
				screen := Service("screen", "screen:1", 1, func(*v1.Service) {})
				if client := map[string]*v1.Service{"till": till, "screen": screen}[c.client]; client != nil {
					client.Spec.DependsOn = []v1.Dependency{{Service: "update", Condition: v1.DependsCompleted}}
				}
				data, wal := meta.New[v1.Volume]("data"), meta.New[v1.Volume]("wal")
				data.Spec.Access, wal.Spec.Access = v1.ManyWriters, v1.ManyWriters
				all := []meta.Object{till, screen, oneShot, data, wal}
				for _, o := range all {
					o.SetDefaults()
				}
				must(t, s.submit(all, nil))
				must(t, s.Run(7*time.Minute))
				if left := s.volume("data").Status.Checkpoint; left != (v1.VolumeCheckpoint{}) {
					t.Errorf("after release %d, status.checkpoint = %+v", version, left)
				}
			}
			writers := provenance.Of(s.volume("data")).WrittenBy
			if got := s.home().machine.SnapshotValues(s.idOf("data")); len(got) != c.want || !strings.Contains(writers, "update:4") {
				t.Errorf("the snapshots have %v, want %d of them, after the writers %s", got, c.want, writers)
			}
		})
	}
}
