package backups

import (
	"context"
	"fmt"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
)

// half runs either the plan, with keys that are derived already, or the summary. The simulation runs the whole.
type half struct {
	Targets
	summary bool
}

func (h half) Reconcile(_ context.Context, tx *control.Tx, name string) (control.Result, error) {
	target, _ := control.Get[v1.BackupTarget](tx, name)
	if h.summary {
		summarize(tx, target)
		return control.Result{}, nil
	}
	p := &plan{Targets: h.Targets, tx: tx, target: target, cluster: &v1.Cluster{}, nodes: control.List[v1.Node](tx)}
	if refusal := p.accept(); refusal.Reason != v1.ReasonSourceMissing { // the cases have no Secrets
		return control.Result{}, p.carryOut()
	}
	p.grants = func(v1.BackupContent, string) (v1.Values, error) { return nil, nil }
	return control.Result{}, p.writeSeries()
}

func TestTargets(t *testing.T) {
	seal := func(key string, _, _ []byte) (string, error) { return fmt.Sprint("for ", key), nil }
	controltest.RunDir(t, "testdata/targets", func(_ *testing.T, c *controltest.Case) control.Controller {
		_, summary := c.Parts["summary"]
		return half{Targets{Seal: seal}, summary}
	})
}

func TestEpochComesBeforeAnySeries(t *testing.T) {
	c := Targets{Epoch: 7}
	contract, all := c.Contract(), []meta.Object{meta.New[v1.Cluster](v1.ClusterName), meta.New[v1.BackupTarget]("offsite")}
	tx := control.NewTx(control.NewSnapshot(v1.Kinds, all, 9), &contract, controltest.Start)
	if _, err := c.Reconcile(t.Context(), tx, "offsite"); err != nil {
		t.Fatal(err)
	}
	if ops, err := tx.Ops(); err != nil || len(ops) != 1 || ops[0].Object.(*v1.Cluster).Status.Epoch != 7 {
		t.Errorf("writes = %+v, %v; want only the epoch", ops, err)
	}
}
