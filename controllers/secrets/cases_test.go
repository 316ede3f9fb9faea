package secrets

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
)

// sealer shows what is sealed, for whom, and as what.
func sealer(key string, plain, about []byte) (string, error) {
	return fmt.Sprintf("%s for %s as %s", plain, key, about), nil
}

func TestCases(t *testing.T) {
	controltest.Run(t, func(t *testing.T, c *controltest.Case) control.Controller {
		for i, d := range deliveries(c.Objects(t)) { // their names follow from what they are
			for _, key := range []string{"k1", "k2"} {
				n := meta.New[v1.Node](d.Spec.Node)
				n.Status.SealKey = key
				c.Substitutions[fmt.Sprintf("NAME%d-%s", i, strings.ToUpper(key))] = deliveryName(n, d.Spec.Source)
			}
		}
		return Controller{Seal: sealer}
	})
}

func deliveries(all []meta.Object) (out []*v1.Delivery) {
	for _, o := range all {
		if d, ok := o.(*v1.Delivery); ok {
			out = append(out, d)
		}
	}
	return out
}

// What a Secret says is delivered as its values alone, without the key of their digests; one that cannot be opened is told.
func TestSecret(t *testing.T) {
	n, db := meta.New[v1.Node]("n1"), meta.New[v1.Secret]("db")
	n.Status.SealKey = "k1"
	db.Spec.Content.Plain = v1.NewContent(v1.Values{"password": []byte("x")}).Encode()
	task := meta.New[v1.Task]("web-1-1")
	task.Spec.Node, task.Spec.Sources = "n1", []v1.Source{{Kind: "Secret", Name: "db", Version: 1}}
	run := func() (*control.Tx, []meta.Object) {
		c := Controller{Seal: sealer}
		contract := c.Contract()
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{n, db, task}, 1), &contract, controltest.Start)
		if _, err := c.Reconcile(context.Background(), tx, "n1"); err != nil {
			t.Fatal(err)
		}
		ops, err := tx.Ops()
		if err != nil {
			t.Fatal(err)
		}
		var made []meta.Object
		for _, op := range ops {
			made = append(made, op.Object)
		}
		return tx, made
	}
	db.Metadata.UID, db.Metadata.Generation = 7, 2
	_, made := run()
	if len(made) != 1 || made[0].(*v1.Delivery).Spec.Sealed != `{"password":"eA=="} for k1 as ["warren delivery 1","n1","Secret","db",9]` {
		t.Fatalf("made %+v", made)
	}
	db.Spec.Content = meta.Secret{Sealed: "damaged", DecryptError: "is damaged"}
	if tx, made := run(); len(made) > 0 || len(tx.Events()) != 1 || tx.Events()[0].About != db.Key() || !strings.Contains(tx.Events()[0].Message, "is damaged; node n1") {
		t.Errorf("of what cannot be opened: %+v, told %+v", made, tx.Events())
	}
	db.Spec.Content.Locked = true
	if tx, made := run(); len(made) > 0 || len(tx.Events()) != 1 || tx.Events()[0].Reason != "Locked" {
		t.Errorf("of what is locked: %+v, told %+v", made, tx.Events())
	}
}

// What was damaged in the store is removed and told; then it is made anew.
func TestDamaged(t *testing.T) {
	n, web, task := meta.New[v1.Node]("n1"), meta.New[v1.Config]("web"), meta.New[v1.Task]("web-1-1")
	n.Status.SealKey = "k1"
	source := v1.Source{Kind: "Config", Name: "web", Version: v1.ContentVersion(web)}
	task.Spec.Node, task.Spec.Sources = "n1", []v1.Source{source}
	d := meta.New[v1.Delivery](deliveryName(n, source))
	d.Spec = v1.DeliverySpec{Node: "n1", Source: source, Sealed: "other"}
	c := Controller{Seal: sealer, Intact: func(sealed string, about []byte) bool { return strings.HasSuffix(sealed, string(about)) }}
	contract := c.Contract()
	all := []meta.Object{n, web, task, d}
	for _, want := range []string{"Delete", "Put", ""} {
		tx := control.NewTx(control.NewSnapshot(v1.Kinds, all, 1), &contract, controltest.Start)
		if _, err := c.Reconcile(t.Context(), tx, "n1"); err != nil {
			t.Fatal(err)
		}
		ops, err := tx.Ops()
		if err != nil || len(ops) > 1 || len(ops) == 1 != (want != "") || (len(tx.Events()) == 1) != (want == "Delete") {
			t.Fatalf("%s: %+v %v, told %+v", want, ops, err, tx.Events())
		}
		if all = all[:3]; want == "Put" {
			all = append(all, ops[0].Object)
		}
	}
}

// A change wakes only the nodes that it concerns.
func TestItems(t *testing.T) {
	task := func(name, node, phase string, sources ...v1.Source) *v1.Task {
		x := meta.New[v1.Task](name)
		x.Spec.Node, x.Spec.Sources, x.Status.Phase = node, sources, v1.TaskPhase(phase)
		return x
	}
	db, web := v1.Source{Kind: "Secret", Name: "db"}, v1.Source{Kind: "Config", Name: "web"}
	s := control.NewSnapshot(v1.Kinds, []meta.Object{task("a", "n1", "", db), task("b", "n2", "Running", db, web), task("c", "n3", "Failed", db),
		task("d", "n4", "", web), task("e", "", "", db), task("f", "n5", "")}, 1)
	if got := fmt.Sprint(nodesOf(s, db.Key())); got != "[n1 n2]" {
		t.Errorf("a secret concerns %s", got)
	}
	for _, x := range []struct {
		old, new *v1.Task
		want     string
	}{
		{nil, task("a", "n1", "", db), "[n1]"},
		{task("a", "", "", db), task("a", "n1", "", db), "[n1]"},
		{task("a", "n1", "", db), task("a", "n1", "Running", db), "[]"},
		{task("a", "n1", "Running", db), task("a", "n1", "Complete", db), "[n1]"},
		{task("a", "n1", "Running", db), nil, "[n1]"},
		{nil, task("a", "n1", ""), "[n1]"}, // it may need a login for its registry
		{nil, task("a", "", ""), "[]"},
	} {
		if got := fmt.Sprint(taskChanged(x.old, x.new)); got != x.want {
			t.Errorf("%+v to %+v concerns %s, want %s", x.old, x.new, got, x.want)
		}
	}
}
