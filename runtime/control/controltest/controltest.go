// Package controltest tests controllers with cases that are data: objects in, what one reconcile did out. A case is a txtar
// file with these parts:
//
//	args      optional: "item: NAME" (default ""), "now: +90s" since the start of 2026 (default 0)
//	in.yaml   the objects that the controller sees
//	out.yaml  what it did: created, changed (field by field), deleted, events, when to run again, the error
//
// Further parts belong to the controller's own test, a host's view for example. Lines before the first part say what the
// case is about. `go test -update` writes out.yaml anew; read the difference before it is committed.
package controltest

import (
	"bytes"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"
	"sigs.k8s.io/yaml"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/store"
)

var update = flag.Bool("update", false, "rewrite the out.yaml of all cases")

// Start is the time at which all cases begin. args.now is relative to it.
var Start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// Case is a test case in a file.
type Case struct {
	Item  string
	Now   time.Time
	Parts map[string]string // all parts of the file
	// Host is printed in out.yaml as "host": what the controller asked its host for.
	Host any
	// Substitutions stand in the file for values that it should not spell out, e.g. HASH for the hash of a template.
	Substitutions map[string]string
	// Kinds are the kinds that the controller knows, by default v1.Kinds.
	Kinds meta.Kinds
	// RunWork runs the control.Work that the controller declares, so that the case shows what it does with the results.
	RunWork bool
}

func (c *Case) kinds() meta.Kinds {
	if c.Kinds == nil {
		return v1.Kinds
	}
	return c.Kinds
}

// Decode decodes a part that contains YAML.
func (c *Case) Decode(t *testing.T, part string, to any) {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte(c.Parts[part]), to); err != nil {
		t.Fatalf("%s: %v", part, err)
	}
}

// Run runs all cases in testdata. build returns the controller for a case.
func Run(t *testing.T, build func(*testing.T, *Case) control.Controller) {
	RunDir(t, "testdata", build)
}

// RunDir is like Run for the cases in another directory, as in a package with several controllers.
func RunDir(t *testing.T, dir string, build func(*testing.T, *Case) control.Controller) {
	files, err := filepath.Glob(filepath.Join(dir, "*.txtar"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no cases in %s: %v", dir, err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) { runFile(t, file, build) })
	}
}

func runFile(t *testing.T, file string, build func(*testing.T, *Case) control.Controller) {
	archive, err := txtar.ParseFile(file)
	if err != nil {
		t.Fatal(err)
	}
	c, k := prepare(t, archive, build)
	got := c.run(t, k)
	for word, value := range c.Substitutions {
		got = strings.ReplaceAll(got, value, word)
	}
	if *update {
		put(archive, "out.yaml", got)
		if err := os.WriteFile(file, txtar.Format(archive), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if want := c.Parts["out.yaml"]; got != want {
		t.Errorf("out.yaml differs; got:\n%s\nwant:\n%s", got, want)
	}
	if k.Contract().Runs != control.Outside { // the API checks what those write
		c, k = prepare(t, archive, build)
		c.checkLastRelease(t, k)
	}
}

func prepare(t *testing.T, a *txtar.Archive, build func(*testing.T, *Case) control.Controller) (*Case, control.Controller) {
	c := parse(t, a)
	k := build(t, c)
	for word, value := range c.Substitutions {
		c.Parts["in.yaml"] = strings.ReplaceAll(c.Parts["in.yaml"], word, value)
	}
	return c, k
}

func put(a *txtar.Archive, name, data string) {
	for i := range a.Files {
		if a.Files[i].Name == name {
			a.Files[i].Data = []byte(data)
			return
		}
	}
	a.Files = append(a.Files, txtar.File{Name: name, Data: []byte(data)})
}

func parse(t *testing.T, a *txtar.Archive) *Case {
	t.Helper()
	c := &Case{Now: Start, Parts: map[string]string{}, Substitutions: map[string]string{}}
	for _, f := range a.Files {
		c.Parts[f.Name] = string(f.Data)
	}
	var args struct {
		Item string        `json:"item"`
		Now  meta.Duration `json:"now"`
	}
	c.Decode(t, "args", &args)
	c.Item, c.Now = args.Item, Start.Add(time.Duration(args.Now))
	return c
}

// run runs a reconcile, and then a second one on the result, which must write nothing.
func (c *Case) run(t *testing.T, k control.Controller) string {
	t.Helper()
	objects := c.Objects(t)
	did := reconcile(t, k, control.NewSnapshot(c.kinds(), objects, 1000), c)
	out := did.String(c.Host)
	if did.err != nil || *update {
		return out
	}
	made := map[meta.Key]meta.Object{}
	for _, o := range objects {
		made[o.Key()] = o
	}
	for _, op := range did.ops {
		if made[op.Key] = op.Object; op.Verb == store.Delete {
			delete(made, op.Key)
		}
	}
	snap := control.NewSnapshot(c.kinds(), slices.Collect(maps.Values(made)), 1001)
	if again := reconcile(t, k, snap, c); len(again.ops) > 0 || again.err != nil {
		t.Errorf("run again on what it made it does more:\n%s", again.String(nil))
	}
	return out
}

// Objects decodes in.yaml. It sets defaults as the store does, and a UID if there is none.
func (c *Case) Objects(t *testing.T) []meta.Object {
	t.Helper()
	var out []meta.Object
	for i, doc := range bytes.Split([]byte(c.Parts["in.yaml"]), []byte("\n---\n")) {
		if len(bytes.TrimSpace(doc)) == 0 {
			continue
		}
		data, err := yaml.YAMLToJSONStrict(doc)
		if err != nil {
			t.Fatalf("in.yaml: object %d: %v", i, err)
		}
		o, err := c.kinds().Decode(data)
		if err != nil {
			t.Fatalf("in.yaml: object %d: %v", i, err)
		}
		o.SetDefaults()
		if m := o.Meta(); m.UID == 0 {
			m.UID = int64(i + 1)
		}
		o.Meta().Generation = max(o.Meta().Generation, 1)
		out = append(out, o)
	}
	return out
}

func reconcile(t *testing.T, k control.Controller, snap *control.Snapshot, c *Case) *outcome {
	t.Helper()
	contract := k.Contract()
	if err := control.CheckContracts(c.kinds(), []control.Contract{contract}); err != nil {
		t.Fatal(err)
	}
	tx := control.NewTx(snap, &contract, c.Now)
	if c.RunWork {
		first := control.NewTx(snap, &contract, c.Now)
		if _, err := k.Reconcile(t.Context(), first, c.Item); err == nil {
			tx.RunWork(t.Context(), first)
		}
	}
	did := &outcome{snap: snap, kinds: c.kinds()}
	returned, err := k.Reconcile(t.Context(), tx, c.Item)
	tx.RequeueAfter(returned.After)
	did.result, did.err = tx.Result(), err
	if did.err == nil {
		did.ops, did.err = tx.Ops()
		did.notes = tx.Events()
	}
	return did
}
