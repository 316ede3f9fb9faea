package manifest

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store/memstore"
)

func TestOnlyWhatASourceRevertsIsNoted(t *testing.T) {
	for name, c := range map[string]struct {
		project    string
		change     func(*v1.Volume)
		isReverted bool
	}{
		"snapshots by hand":   {"shop", func(v *v1.Volume) { v.Spec.Snapshots.Every = hourly }, false},
		"no more backups":     {"shop", func(v *v1.Volume) { v.Spec.Backup = v1.VolumeBackup{} }, false},
		"retain":              {"shop", func(v *v1.Volume) { v.Spec.Retain = v1.RetainDelete }, false},
		"the file's standby":  {"shop", func(v *v1.Volume) { v.Spec.Standby.Every = 2 * hourly }, true},
		"a label":             {"shop", func(v *v1.Volume) { v.Metadata.Labels["a"] = "b" }, true},
		"beside a manifest":   {"", func(v *v1.Volume) { v.Spec.Snapshots.Every = hourly }, false},
		"a manifest's retain": {"", func(v *v1.Volume) { v.Spec.Retain = v1.RetainDelete }, true},
	} {
		was := meta.New[v1.Volume]("shop-data")
		setLabel(was, v1.KioskSet)
		was.Metadata.Annotate(AnnotationProject, c.project)
		was.Metadata.Annotate(annotationStated, "standby")
		was.Spec.Standby.Every, was.Spec.Backup.Every = hourly, hourly
		if OutlastsSource(was, nil) {
			t.Errorf("%s: a deletion would outlast the source", name)
		}
		next := meta.CloneOf(was)
		c.change(next)
		plan := Plan{Steps: []Step{{Key: was.Key(), Action: Configured, From: was, To: next}}}
		if notes := plan.CheckSources(t.Context(), memstore.New(), ""); (len(notes) > 0) != c.isReverted {
			t.Errorf("%s: notes = %v, want one: %t", name, notes, c.isReverted)
		}
	}
}
