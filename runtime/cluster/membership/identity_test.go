package membership

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

// TestLostIdentity: a node whose card has lost or damaged one file knows who it is all the same.
func TestLostIdentity(t *testing.T) {
	dir := t.TempDir()
	want := Identity{Name: "w1", Cluster: "c", Role: v1.RoleWorker, Managers: []string{"192.0.2.1:7070"}}
	if err := want.Save(dir); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, IdentityFile)
	for what, damage := range map[string]func() error{
		"gone":  func() error { return os.Remove(path) },
		"empty": func() error { return os.Truncate(path, 0) },
	} {
		if err := damage(); err != nil {
			t.Fatal(err)
		}
		if id, err := ReadIdentity(dir); err != nil || !reflect.DeepEqual(id, want) || CheckNode(dir) != nil {
			t.Errorf("%s, as recover, reset and join see it: %+v %v", what, id, err)
		}
		if id, err := loadIdentity(dir, ""); err != nil || !reflect.DeepEqual(id, want) {
			t.Errorf("%s: %+v %v", what, id, err)
		}
		if id, err := readFile(path); err != nil || id.Name != "w1" {
			t.Errorf("%s: the file is not there again: %v", what, err)
		}
	}
	if err := errors.Join(os.Remove(path), os.Truncate(filepath.Join(dir, identityCopy), 0)); err != nil {
		t.Fatal(err)
	}
	if id, err := loadIdentity(dir, ""); err == nil {
		t.Errorf("one that has lost both is a new node: %+v", id)
	}
}

// TestOldCopyOfIdentity: a kill between the two files leaves an old copy, which the next start mends before it is ever needed.
func TestOldCopyOfIdentity(t *testing.T) {
	dir := t.TempDir()
	old, now := Identity{Name: "n", Cluster: "c"}, Identity{Name: "n", Cluster: "c", Role: v1.RoleWorker}
	if err := old.Save(dir); err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(filepath.Join(dir, identityCopy))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(now.Save(dir), os.WriteFile(filepath.Join(dir, identityCopy), before, 0o600)); err != nil {
		t.Fatal(err)
	}
	if _, err := loadIdentity(dir, ""); err != nil {
		t.Fatal(err)
	}
	if id, err := readFile(filepath.Join(dir, identityCopy)); err != nil || id.Role != v1.RoleWorker {
		t.Errorf("the copy says %+v %v", id, err)
	}
}
