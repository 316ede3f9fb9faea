package manifest

import (
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/store/memstore"
)

const hourly = meta.Duration(time.Hour)

// storedAfter returns a volume as it is after a file with it is applied. stored may be nil.
func storedAfter(t *testing.T, stored, file *v1.Volume, projects ...string) *v1.Volume {
	t.Helper()
	mem := memstore.New()
	if stored != nil {
		mem = memstore.New(stored)
	}
	plan, err := Compare(t.Context(), mem, []meta.Object{file}, Options{Projects: projects})
	if err != nil {
		t.Fatal(err)
	}
	return UserPart(plan.Steps[0].To).(*v1.Volume)
}

func TestVolumeSettingsOutlastFiles(t *testing.T) {
	for name, c := range map[string]struct {
		annotation, value string
		projects          []string
		retain            v1.VolumeRetain
	}{
		"Compose":             {composename.ProjectLabel, "my_shop", []string{"my-shop"}, v1.RetainDelete},
		"a revision of 0.2.6": {AnnotationProject, "shop", []string{"shop"}, v1.RetainDelete},
		"Kubernetes":          {v1.AnnotationKubernetes, "default/PersistentVolumeClaim/data", nil, v1.RetainKeep},
		"printed by convert":  {composename.ProjectLabel, "shop", nil, v1.RetainKeep},
		"Warren's own":        {"team", "shop", nil, v1.RetainKeep},
	} {
		file := meta.New[v1.Volume]("data")
		file.Metadata.Annotate(c.annotation, c.value)
		file.SetDefaults()
		byHand := meta.CloneOf(file)
		byHand.Spec.Backup.Every, byHand.Spec.Snapshots.Every, byHand.Spec.Standby.Every = hourly, hourly, hourly
		byHand.Spec.Retain = v1.RetainDelete
		got := storedAfter(t, byHand, file, c.projects...).Spec
		for _, every := range []meta.Duration{got.Backup.Every, got.Snapshots.Every, got.Standby.Every} {
			if every != hourly || got.Retain != c.retain {
				t.Fatalf("%s: got %+v, want retain %s, and the schedules", name, got, c.retain)
			}
		}
	}
}

func TestStandbyOfComposeFileEndsWithIt(t *testing.T) {
	without := meta.New[v1.Volume]("shop-data")
	composename.Origin{Project: "shop", Source: "shop_data"}.Record(without)
	with := meta.CloneOf(without)
	with.Spec.Standby.Every = hourly
	stored := storedAfter(t, nil, with, "shop")
	stored.Spec.Snapshots.Every = hourly
	if got := storedAfter(t, stored, without, "shop").Spec; got.Standby.Every != 0 || got.Snapshots.Every != hourly {
		t.Errorf("got %+v, want the snapshots and no standby", got)
	}
}

func TestScheduleOfManifestEndsWithIt(t *testing.T) {
	without := meta.New[v1.Volume]("data")
	with := meta.CloneOf(without)
	with.Spec.Backup.Every = hourly
	stored := storedAfter(t, nil, with)
	stored.Spec.Snapshots.Every = hourly
	if got := storedAfter(t, stored, without).Spec; got.Backup.Every != 0 || got.Snapshots.Every != hourly {
		t.Errorf("got %+v, want the snapshots and no backups", got)
	}
}
