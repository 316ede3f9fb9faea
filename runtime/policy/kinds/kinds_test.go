package kinds

import (
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/agent/tasks"
)

var update = flag.Bool("update", false, "rewrite testdata/answers.txt")

func TestEveryKindHasEveryAnswer(t *testing.T) {
	for _, k := range v1.Kinds {
		d, ok := table[k.Name]
		if !ok {
			t.Errorf("table.go lacks the kind %s", k.Name)
			continue
		}
		for question, answered := range map[string]bool{
			"roles":    d.Roles.Read.IsUserRole() && d.Roles.Write.IsUserRole() && d.Roles.Delete.IsUserRole(),
			"limited":  d.Limited != 0,
			"workers":  d.workers.readers != nil && d.workers.shared != nil,
			"cache":    slices.Contains([]Cache{NotSent, InMemory, OnDisk, Erased}, d.Cache),
			"rollback": slices.Contains([]Rollback{NotInSets, Reverted, KeepCredentials, Kept, NeverRestored}, d.Rollback),
			"backup":   d.Backup.Essence != nil,
			"health":   slices.Contains([]Health{NoHealth, Assessed, Represented}, d.Health),
		} {
			if !answered {
				t.Errorf("%s has no answer for %s", k.Name, question)
			}
		}
	}
	for name := range table {
		if _, ok := v1.Kinds.ByName(name); !ok {
			t.Errorf("table.go has %s, which is not in v1.Kinds", name)
		}
	}
}

func TestAnswersFitTheKind(t *testing.T) {
	for _, k := range v1.Kinds {
		d, o := Of(k.Name), filled(k)
		if seen := len(Readers(o)) > 0 || Shared(o) != nil; seen == (d.Cache == NotSent) {
			t.Errorf("%s: cache = %q, but seen by workers = %t", k.Name, d.Cache, seen)
		}
		if meta.NeedsRedaction(o) && (d.Cache == OnDisk || Shared(o) != nil) {
			t.Errorf("%s holds credentials: send it only to the node that needs it, and erase it there", k.Name)
		}
		if k.UserWritable() == (d.Rollback == NotInSets) {
			t.Errorf("%s: rollback = %q, but allowed in manifests = %t", k.Name, d.Rollback, k.UserWritable())
		}
	}
}

// Controllers cannot import this package, so the agent has a filter of its own.
func TestAgentSeesWhatItsWorkerGets(t *testing.T) {
	for _, k := range v1.Kinds {
		o := filled(k)
		if e, ok := o.(*v1.Event); ok {
			e.Spec.Source = tasks.Name
		}
		nodes := Readers(o)
		if Shared(o) != nil {
			nodes = append(nodes, "other")
		}
		for _, node := range nodes {
			if !tasks.Visible(node)(o) {
				t.Errorf("tasks.Visible hides a %s that node %s gets: index it by node, or list it there", k.Name, node)
			}
		}
	}
}

func TestUnknownKindFailsSafe(t *testing.T) {
	o := filled(v1.TaskKind).(*v1.Task)
	o.Kind = "Forgotten"
	d := Of(o.Kind)
	if want := (Roles{admin, admin, admin}); d.Roles != want {
		t.Errorf("roles = %v, want %v", d.Roles, want)
	}
	if Readers(o) != nil || Shared(o) != nil || d.Cache != NotSent {
		t.Errorf("readers = %v, shared = %v, cache = %q; want nothing for workers", Readers(o), Shared(o), d.Cache)
	}
	if d.Rollback != NeverRestored {
		t.Errorf("rollback = %q, want %q", d.Rollback, NeverRestored)
	}
	if d.Backup.Omitted || !d.Backup.Essence(o) {
		t.Error("backups ignore the kind")
	}
}

// TestAnswers keeps the answers in a file, so that a review sees what a change exposes.
func TestAnswers(t *testing.T) {
	var got strings.Builder
	for _, name := range meta.SortedKeys(table) {
		k, _ := v1.Kinds.ByName(name)
		d, o := table[name], filled(k)
		fmt.Fprintf(&got, "%s\n  read %s, write %s, delete %s\n", name, d.Roles.Read, d.Roles.Write, d.Roles.Delete)
		fmt.Fprintf(&got, "  cache: %s; rollback: %s; backup: %s; health: %s\n", d.Cache, d.Rollback, backupOf(k), d.Health)
		if nodes := Readers(o); len(nodes) > 0 {
			fmt.Fprintf(&got, "  the node in %s sees all\n", strings.Join(nodes, " or "))
		}
		if shared := Shared(o); reflect.DeepEqual(shared, o) {
			got.WriteString("  every worker sees all\n")
		} else if shared != nil {
			fmt.Fprintf(&got, "  every worker sees:\n    %s\n", strings.Join(meta.Diff(k.New(), shared), "\n    "))
		}
	}
	const file = "testdata/answers.txt"
	if *update {
		if err := os.WriteFile(file, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got.String() != string(want) {
		t.Errorf("the answers differ from %s: run the test with -update, and read the diff", file)
	}
}

func backupOf(k *meta.Kind) string {
	switch b, o := Of(k.Name).Backup, filled(k); {
	case b.Omitted:
		return "omitted"
	case !b.Essence(o):
		return "saved, no change counts"
	case !reflect.DeepEqual(o, filled(k)):
		return "saved, some changes count"
	}
	return "saved"
}

// filled returns an object in which every field has a value. Each string is the path of its field.
func filled(k *meta.Kind) meta.Object {
	o := k.New()
	for _, part := range []string{"Metadata", "Spec", "Status"} {
		fill(reflect.ValueOf(o).Elem().FieldByName(part), part)
	}
	return o
}

func fill(v reflect.Value, path string) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0).UTC()))
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.CanFloat():
		v.SetFloat(1)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString(path)
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), path)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), path)
	case v.Kind() == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, path)
		fill(value, path)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i), path+"."+v.Type().Field(i).Name)
		}
	}
}
