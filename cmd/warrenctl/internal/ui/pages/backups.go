package pages

import (
	"slices"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/policy/health"
)

// backupTile has the age of the newest backup. Its detail is the worst case, which that age would otherwise hide.
// A cluster with neither data nor a target has no such tile.
func (v *view) backupTile() []tile {
	t := tile{link: link{"Last backup", v.url("volumes")}, Value: "none"}
	var made []time.Time
	without := 0
	for _, o := range v.all(v1.VolumeKind) {
		x := o.(*v1.Volume)
		if x.Spec.Remote() || x.Status.Node == "" {
			continue
		}
		if last := health.LastBackup(v.in, x); last.IsZero() {
			without++
		} else {
			made = append(made, last)
		}
	}
	targets := v.all(v1.BackupTargetKind)
	if len(targets)+len(made)+without == 0 || v.state.OnWorker() {
		return nil
	}
	for _, o := range targets {
		t.Health = max(t.Health, *v.health(o))
		if last := o.(*v1.BackupTarget).Status.Time; !last.IsZero() {
			made = append(made, last)
		}
	}
	if len(made) > 0 {
		t.Value = v.ago(slices.MaxFunc(made, time.Time.Compare))
		t.Detail = "worst case: " + v.ago(slices.MinFunc(made, time.Time.Compare))
	}
	if without > 0 {
		t.Detail = ctl.Plural(without, "volume") + " without one"
	}
	if len(made) == 0 {
		t.Health = max(t.Health, health.Paused)
	}
	if v.in.Stale {
		t.Health, t.Detail = health.Unknown, "last known"
	}
	return []tile{t}
}
