package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/agent/checkpoints"
	"warren.io/warren/runtime/store"
)

// restoreBackup gives a volume a version of the data, which dates from a time.
func (s *schemaSite) restoreBackup(volume string, data int64, made time.Time) {
	op := meta.New[v1.VolumeOperation](fmt.Sprint(volume, "-", data))
	op.Spec = v1.VolumeOperationSpec{Type: v1.OperationRestore, Volume: volume, Node: s.home().name, Data: "restore." + op.Metadata.Name}
	op.Metadata.Annotate("warren.io/data-time", made.Format(time.RFC3339Nano))
	s.home().machine.Keep(op.Spec.Data, data)
	s.mustCommit(store.CreateOp(op))
}

// restoreSnapshot is like restoreBackup, but the node does it by itself.
func (s *schemaSite) restoreSnapshot(volume string, data int64, made time.Time) {
	n := s.home()
	n.machine.RestoreSnapshot(s.idOf(volume), data, made)
	n.trigger(checkpoints.ReportsName, "")
	if volume == "wal" { // the node is alone with its restart
		s.Cut(slices.Index(s.nodes, n), 15*time.Second)
		s.Reboot(slices.Index(s.nodes, n), time.Second)
	}
}

func TestOneShotRunsAgainAfterARestore(t *testing.T) {
	for name, restore := range map[string]func(s *schemaSite, volume string, data int64, made time.Time){
		"snapshot": (*schemaSite).restoreSnapshot, "backup": (*schemaSite).restoreBackup,
	} {
		t.Run(name, func(t *testing.T) {
			s := newSchemaSite(t, byApply, nil)
			before := s.now
			s.oneShot = Service("migrate", "migrate:2", 1, func(svc *v1.Service) {
				svc.Spec.Mounts, svc.Spec.Restart.Policy = schemaMounts(), v1.RestartNever
			})
			s.edit = func(svc *v1.Service) {
				svc.Spec.DependsOn = []v1.Dependency{{Service: "migrate", Condition: v1.DependsCompleted}}
			}
			s.deploy("till:2")
			s.expect(7*time.Minute, "migrate:2 finds 1", "till:2 finds 2")
			restoreBoth := func(data int64, made time.Time) {
				restore(s, "data", data, made)
				restore(s, "wal", data, made)
			}
			restoreBoth(2, s.now)
			s.expect(2*time.Minute, "till:2 finds 2")
			restoreBoth(1, before)
			s.expect(2*time.Minute, "migrate:2 finds 1", "till:2 finds 2")
			s.expect(10 * time.Minute)
		})
	}
}

func TestNoTaskReturnsToARenamedVolume(t *testing.T) {
	s := newSchemaSite(t, byApply, nil)
	renamed := meta.New[v1.Volume]("data2")
	renamed.SetDefaults()
	s.mustCommit(store.CreateOp(renamed))
	s.restoreBackup("data2", 1, s.now)
	s.expect(time.Minute)
	s.edit = func(svc *v1.Service) { svc.Spec.Mounts[0].Volume = "data2" }
	s.deploy("till:2")
	s.expect(7*time.Minute, "till:2 finds 1")

	s.edit = nil
	s.deploy("till:2")
	s.expect(7 * time.Minute)
	if why := s.check.services["till"].Status.Conditions.Find(v1.ConditionUpdated).Message; !strings.Contains(why, "volume export data2") {
		t.Errorf("the update waits because %q", why)
	}
	s.restoreBackup("data", 2, s.now)
	s.expect(7*time.Minute, "till:2 finds 2")
}
