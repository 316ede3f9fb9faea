package migrations

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// migrated passes stored objects through the list. It checks that a second pass changes nothing.
func migrated(t *testing.T, stored ...string) (all []meta.Object) {
	t.Helper()
	for _, text := range stored {
		o, err := v1.Kinds.Decode([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, o)
	}
	all = All.Store(all)
	var again []meta.Object
	for _, o := range all {
		again = append(again, o.Clone())
	}
	if again = All.Store(again); !reflect.DeepEqual(again, all) {
		t.Errorf("a second pass makes %+v of %+v", again, all)
	}
	return all
}

func TestListIsOrdered(t *testing.T) {
	for i, m := range All {
		if meta.IsOlder(meta.LastRelease, m.through) || i > 0 && meta.IsOlder(m.through, All[i-1].through) {
			t.Errorf("migration %d, of release %s, is out of order", i, m.through)
		}
	}
}

func TestFrom(t *testing.T) {
	list := List{{through: "0.1"}, {through: "0.2"}, {through: "0.2.3"}}
	for release, want := range map[string]int{"": 3, "0.1": 3, "0.2": 2, "0.2.1": 1, "0.2.3": 1, "0.2.4": 0} {
		if got := len(list.From(release)); got != want {
			t.Errorf("From(%q) has %d migrations, want %d", release, got, want)
		}
	}
}

func TestJSON(t *testing.T) {
	const ingress = `{"apiVersion":"warren.io/v1","kind":"Ingress","metadata":{"name":"a"},` +
		`"spec":{"later":1,"rules":[{"service":"web"}]}}`
	for _, same := range []string{ingress, ingress[:50], "", "no object"} {
		if got := All.JSON([]byte(same)); string(got) != same {
			t.Errorf("JSON(%s) = %s", same, got)
		}
	}
	marked := strings.Replace(ingress, "web", "above:web", 1)
	if got := string(All.JSON([]byte(marked))); !strings.Contains(got, `"service":"web"`) {
		t.Errorf("JSON(%s) = %s", marked, got)
	}
}

func TestStamp(t *testing.T) {
	dir := t.TempDir()
	if err := CheckDirectory(dir); err != nil || IsStamped(dir) {
		t.Errorf("without a version: err = %v, stamped = %t", err, IsStamped(dir))
	}
	var files []os.FileInfo
	for range 2 {
		err := Stamp(dir)
		file, statErr := os.Stat(filepath.Join(dir, versionFile))
		if err := errors.Join(err, statErr, CheckDirectory(dir)); err != nil || !IsStamped(dir) {
			t.Fatalf("err = %v, stamped = %t", err, IsStamped(dir))
		}
		files = append(files, file)
	}
	if !os.SameFile(files[0], files[1]) {
		t.Error("the version was written again")
	}
}

func TestDirectoryOfALaterRelease(t *testing.T) {
	for version, want := range map[string]error{meta.Release: nil, "9.1": ErrNewer} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, versionFile), []byte(version+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := CheckDirectory(dir); !errors.Is(err, want) {
			t.Errorf("version %s: err = %v, want %v", version, err, want)
		}
	}
}

func TestSetTexts(t *testing.T) {
	st := migrated(t, `{"kind": "Set", "status": {
		"applied": {"number": 3, "title": "commit 3 (in part)"}, "since": 7,
		"good": {"title": "commit 1", "files": {
			"warnings": ["a typo", "it has these from later revisions: service/db, gitsource/a"]}},
		"probations": [{"services": ["till"], "since": 5}, {"services": ["kept/db"], "since": 7}],
		"failed": [
			{"version": {"number": 3}, "message": "commit 3: applied without its changes to service/api, `+
		`because nothing has changed about this failure: commit 2: api"},
			{"message": "commit 2: api; these credentials have their earlier values again: secret/a"}]}}`)[0].(*v1.Set).Status
	if !st.Applied.Partial || len(st.Applied.Steps) != 1 || st.Applied.Steps[0].Object.Name != "api" {
		t.Errorf("applied = %+v, want it to lack api", st.Applied)
	}
	if len(st.Good.Steps) != 2 || !st.Good.Steps[0].Stays || !slices.Equal(st.Good.Files.Warnings, []string{"a typo"}) {
		t.Errorf("good = %+v, want it to keep two objects", st.Good)
	}
	if p := st.Probations; p[0].Kept || !p[1].Kept || p[1].Services[0] != "db" {
		t.Errorf("probations = %+v, want the second to have kept db", p)
	}
	for i, f := range st.Failed {
		if f.Problem != "commit 2: api" || f.LeftOut != (i == 0) {
			t.Errorf("failure %d = %+v", i, f)
		}
	}
}

func TestTriedRun(t *testing.T) {
	task := migrated(t, `{"kind": "Task", "metadata": {"annotations": {"warren.io/completed-before": "shop-a/1f"}}}`)[0]
	want := &v1.TriedRun{Trial: "shop-a", Completed: "1f"}
	if !reflect.DeepEqual(task.(*v1.Task).Spec.Tried, want) || len(task.Meta().Annotations) != 0 {
		t.Errorf("task = %+v, want spec.tried in place of the annotation", task)
	}
}

// The conditions are from controllers/agent/volumes/testdata/damaged.txtar of release 0.2.3.
func TestDamageCondition(t *testing.T) {
	got := migrated(t, `{"kind": "Volume", "status": {"conditions": [
		{"type": "Ready", "status": "True", "reason": "Made", "message": "its data is there"},
		{"type": "DataDamaged", "status": "True", "reason": "DataDamaged", "message": "second",
			"transitionTime": "2026-01-01T00:00:00Z"}]}}`)[0].(*v1.Volume).Status.Conditions
	if len(got) != 1 || got[0].Type != v1.ConditionReady {
		t.Errorf("conditions = %+v, want only Ready", got)
	}
}

func TestOutdatedSets(t *testing.T) {
	const set = `{"kind": "Set", "metadata": {"name": "git.a"}, "status": {"applied": {"number": 1, "name": "c1"}}}`
	for applied, want := range map[string]int{"": 2, "c1": 2, "c2": 1} {
		source := `{"kind": "GitSource", "metadata": {"name": "a", "annotations": {"warren.io/applied-revision": "` + applied + `"}}}`
		if all := migrated(t, source, set); len(all) != want || all[0].Key().Kind != v1.GitSourceKind.Name {
			t.Errorf("with revision %q, %+v are left; want %d objects", applied, all, want)
		}
	}
}
