package backupseries

import (
	"context"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
	"warren.io/warren/runtime/policy/ties"
)

// recordingHost has one backup of each series, whose ID is the name of its volume.
type recordingHost struct {
	Host
	rounds []Round
}

func (h *recordingHost) RunRound(_ context.Context, r Round) Outcome {
	h.rounds = append(h.rounds, r)
	found := func(r Round) Outcome { return Outcome{Found: v1.BackupInventory{Backups: 1, ID: r.Series.Spec.Volume}} }
	o := found(r)
	for _, other := range r.With {
		o.With = append(o.With, found(other))
	}
	return o
}

func TestSeriesShareTheirRounds(t *testing.T) {
	for name, walStep := range map[string]int64{"both have their data": 0, "one is being restored": 5} {
		var objects []meta.Object
		for own, other := range map[string]string{"data": "wal", "wal": "data"} {
			v, s := meta.New[v1.Volume](own), meta.New[v1.BackupSeries](own)
			v.Metadata.Annotate(ties.AnnotationWrittenWith, ties.Companions{"db": {other}}.String())
			v.Status.Node, v.Status.Made = "n1", true
			s.Spec = v1.BackupSeriesSpec{Node: "n1", Content: v1.BackupOfVolume, Volume: own, Every: meta.Duration(time.Hour)}
			if own == "wal" {
				v.Status.Step.Turn = walStep
			} else {
				s.Spec.Request = "now"
			}
			objects = append(objects, v, s)
		}
		h := &recordingHost{}
		c := &Controller{Node: "n1", Host: h}
		contract, snapshot := c.Contract(), control.NewSnapshot(v1.Kinds, objects, 1)
		reconcile := func(series string, earlier *control.Tx) *control.Tx {
			tx := control.NewTx(snapshot, &contract, controltest.Start)
			if earlier != nil {
				tx.RunWork(t.Context(), earlier)
			}
			if _, err := c.Reconcile(t.Context(), tx, series); err != nil {
				t.Fatal(err)
			}
			return tx
		}
		reconcile("wal", reconcile("wal", nil))
		ops, err := reconcile("data", reconcile("data", nil)).Ops()
		if len(h.rounds) != 1 || len(h.rounds[0].With) != 1 || h.rounds[0].BackUp != (walStep == 0) {
			t.Fatalf("%s: rounds = %+v, want one for both, which backs up only if both can", name, h.rounds)
		}
		if err != nil || len(ops) != 2 {
			t.Fatalf("%s: %d reports, error %v; want 2", name, len(ops), err)
		}
		for _, op := range ops {
			if s := op.Object.(*v1.BackupSeries); s.Status.Found.ID != s.Spec.Volume {
				t.Errorf("%s: series %s reports %+v", name, s.Metadata.Name, s.Status.Found)
			}
		}
	}
}
