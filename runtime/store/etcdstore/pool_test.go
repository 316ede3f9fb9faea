package etcdstore_test

import (
	"fmt"
	"runtime"
	"testing"
	"weak"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcdstore"
	"warren.io/warren/runtime/store/migrations"
)

// putTasks writes a task of one service for each value of a variable.
func putTasks(t *testing.T, s store.Store, values ...string) store.Revision {
	t.Helper()
	var ops []store.Op
	for i, value := range values {
		task := meta.New[v1.Task](fmt.Sprint("web-", i))
		task.Spec.Service = "web"
		task.Spec.Env = v1.Env{{Name: "VERSION", Value: value}}
		ops = append(ops, store.Op{Verb: store.Put, Key: task.Key(), Object: task, Guard: store.Any})
	}
	rev, err := s.Commit(t.Context(), ops...)
	if err != nil {
		t.Fatal(err)
	}
	return rev
}

func listTasks(t *testing.T, s store.Store) (tasks []*v1.Task) {
	t.Helper()
	all, _, err := s.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range all {
		tasks = append(tasks, o.(*v1.Task))
	}
	return tasks
}

func TestReadersShareTasks(t *testing.T) {
	s := etcdstore.New(etcd(t), v1.Kinds, etcdstore.Options{})
	rev := putTasks(t, s, "1", "1", "2")
	first := listTasks(t, s)
	if &first[0].Spec.Env[0] != &first[1].Spec.Env[0] {
		t.Error("two tasks each have a copy of the same template")
	}
	if got := first[2].Spec.Env[0].Value; got != "2" {
		t.Errorf("version of the task with another template = %s, want 2", got)
	}
	putTasks(t, s, "3")
	second := listTasks(t, s.Local())
	if second[1] != first[1] {
		t.Error("a list has made another copy of an unchanged task")
	}
	if got := second[0].Spec.Env[0].Value; got != "3" {
		t.Errorf("version of the changed task = %s, want 3", got)
	}
	past := <-s.Watch(t.Context(), rev-1)
	if got := past.Changes[0].Object.(*v1.Task).Spec.Env[0].Value; got != "1" {
		t.Errorf("version in a watch of the past = %s, want 1", got)
	}
	if listTasks(t, s)[0] != second[0] {
		t.Error("a watch of the past has displaced the present task")
	}
}

func TestListSharesServicesAndVIPsWithWatch(t *testing.T) {
	s := etcdstore.New(etcd(t), v1.Kinds, etcdstore.Options{})
	rev, err := s.Commit(t.Context(), store.CreateOp(meta.New[v1.Service]("web")), store.CreateOp(meta.New[v1.VIP]("web")))
	if err != nil {
		t.Fatal(err)
	}
	watched := <-s.Watch(t.Context(), rev-1)
	all, _, err := s.List(t.Context())
	if err != nil || len(all) != 2 {
		t.Fatalf("%d objects, want 2: %v", len(all), err)
	}
	for i, o := range all {
		if o != watched.Changes[i].Object {
			t.Errorf("a list has made another copy of %s", o.Key())
		}
	}
}

func TestStoreKeepsNoTaskAlive(t *testing.T) {
	s := etcdstore.New(etcd(t), v1.Kinds, etcdstore.Options{})
	putTasks(t, s, "1")
	task := weak.Make(listTasks(t, s)[0])
	runtime.GC()
	if task.Value() != nil {
		t.Error("a task without readers was not freed")
	}
	runtime.KeepAlive(s)
}

func TestCostOfRawList(t *testing.T) {
	const tasks, most = 1000, 1500
	client := etcd(t)
	put(t, client, etcdstore.LeaderKey, `{"version":"`+migrations.Version+`"}`)
	s := store.Redact(etcdstore.New(client, v1.Kinds, etcdstore.Options{}), v1.Kinds)
	putTasks(t, s, make([]string, tasks)...)
	list := func() []store.RawObject {
		all, _, err := store.ListRaw(t.Context(), s, "Task")
		if err != nil || len(all) != tasks {
			t.Fatalf("%d tasks, want %d: %v", len(all), tasks, err)
		}
		return all
	}
	first := fmt.Sprintf("%s", list())
	least := ^uint64(0) // etcd allocates in the background, too
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		all := list()
		runtime.ReadMemStats(&after)
		least = min(least, (after.TotalAlloc-before.TotalAlloc)/tasks)
		if fmt.Sprintf("%s", all) != first {
			t.Fatal("a list has changed the stored values")
		}
	}
	t.Logf("%d bytes for each task", least)
	if least > most {
		t.Errorf("a list allocates %d bytes for each task, want at most %d", least, most)
	}
}
