package backupseries

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/control/controltest"
)

// TestAfterRestart decides on the round that follows the first look at the target.
func TestAfterRestart(t *testing.T) {
	now := controltest.Start
	type state struct {
		*v1.BackupSeries
		source
		Outcome
	}
	for name, c := range map[string]struct {
		change func(*state)
		wait   time.Duration
		backUp bool
	}{
		"the interval goes on": {func(*state) {}, 20 * time.Minute, true},
		"clock set back":       {func(s *state) { s.Status.Found.Time = now.AddDate(1, 0, 0) }, 0, true},
		"emptied":              {func(s *state) { s.Found = v1.BackupInventory{} }, 0, true},
		"archived":             {func(s *state) { s.Outcome = Outcome{Archived: true} }, 20 * time.Minute, true},
		"another stick":        {func(s *state) { s.Found.ID = "older" }, 0, true},
		"requested":            {func(s *state) { s.Spec.Request = "now" }, 0, true},
		"changed by a user":    {func(s *state) { s.Spec.Digest = "new" }, 0, true},
		"on a node":            {func(s *state) { s.Spec.StoredOn = "n2" }, time.Minute, false},
		"unreachable":          {func(s *state) { s.Unavailable = errors.New("no route") }, 2 * time.Second, false},
		"no data":              {func(s *state) { s.present, s.Spec.Request = false, "now" }, time.Hour, false},
		"later ones never wait": {
			func(s *state) { s.awaited, s.delay = "initdb", time.Second }, 20 * time.Minute, true,
		},
		"the first one waits": {
			func(s *state) { s.awaited, s.delay, s.Found = "initdb", time.Second, v1.BackupInventory{} }, time.Second, false,
		},
	} {
		found := v1.BackupInventory{Backups: 1, ID: "a", Time: now.Add(-10 * time.Minute)}
		in := state{&v1.BackupSeries{}, source{present: true}, Outcome{Found: found}}
		in.Spec.Every, in.Status.Found = meta.Duration(30*time.Minute), found
		c.change(&in)
		s := newState(inputs{present: in.present}, in.BackupSeries)
		s.round = Round{Series: in.BackupSeries}
		s.end(in.Outcome, now)
		if wait, backUp := s.Next(s.plan(&in.Spec, in.source), now); wait != c.wait || backUp != c.backUp {
			t.Errorf("%s: next = %s, %t; want %s, %t", name, wait, backUp, c.wait, c.backUp)
		}
	}
}

func TestRoundThatHangs(t *testing.T) {
	series := meta.New[v1.BackupSeries]("state")
	series.Spec = v1.BackupSeriesSpec{Node: "n1", Content: v1.BackupOfState, Every: meta.Duration(time.Hour)}
	c := &Controller{Node: "n1", Host: struct{ Host }{}} // no engine runs the work
	contract, snapshot := c.Contract(), control.NewSnapshot(v1.Kinds, []meta.Object{series}, 1)
	for hours, want := range []int{0, 0, 1} {
		tx := control.NewTx(snapshot, &contract, controltest.Start.Add(time.Duration(hours)*time.Hour))
		if _, err := c.Reconcile(t.Context(), tx, "state"); err != nil {
			t.Fatal(err)
		}
		if ops, err := tx.Ops(); err != nil || len(ops) != want || want > 0 && tx.Events()[0].Reason != reasonOverdue {
			t.Errorf("after %dh: %d writes, events %v, error %v; want %d", hours, len(ops), tx.Events(), err, want)
		}
	}
}

func TestHoldEnds(t *testing.T) {
	series := meta.New[v1.BackupSeries]("state")
	series.Metadata.Created = controltest.Start
	series.Spec = v1.BackupSeriesSpec{Content: v1.BackupOfState, Hold: "manifests", Every: meta.Duration(time.Hour)}
	for age, want := range map[time.Duration]string{time.Minute: "manifests", maxHold: ""} {
		tx := control.NewTx(nil, nil, controltest.Start.Add(age))
		if got := new(Controller).sourceOf(tx, series).awaited; got != want {
			t.Errorf("after %s it waits for %q, want %q", age, got, want)
		}
	}
}

func TestLostBackupsWarn(t *testing.T) {
	series, now := meta.New[v1.BackupSeries]("state"), controltest.Start
	series.Status.Found.ID = "old"
	contract, snapshot := new(Controller).Contract(), control.NewSnapshot(v1.Kinds, []meta.Object{series}, 1)
	for want, o := range map[string]Outcome{
		"": {}, "vanished": {WasEmpty: true}, "passphrase": {WasEmpty: true, Unreadable: 1},
	} {
		o.Found = v1.BackupInventory{Backups: 1, ID: "new"}
		s, tx := newState(inputs{}, series), control.NewTx(snapshot, &contract, now)
		s.round, s.Began = Round{Series: series, BackUp: true}, now
		s.end(o, now)
		s.report(tx, series, source{})
		if got := tx.Events(); (len(got) == 1) != o.WasEmpty || !strings.Contains(fmt.Sprint(got), want) {
			t.Errorf("events = %v, want %q", got, want)
		}
	}
}

func TestBucketIsReportedOnce(t *testing.T) {
	for reason, o := range map[string]Outcome{
		reasonArchived:       {Archived: true},
		reasonBucketSettings: {Found: v1.BackupInventory{Backups: 1}, Advice: "add a rule"},
	} {
		series, contract := meta.New[v1.BackupSeries]("state"), new(Controller).Contract()
		for restarts, events := range []int{1, 0} {
			tx := control.NewTx(control.NewSnapshot(v1.Kinds, []meta.Object{series}, 1), &contract, controltest.Start)
			s := newState(inputs{present: true}, series)
			s.end(o, tx.Now())
			s.report(tx, series, source{})
			if ops, _ := tx.Ops(); len(ops) > 0 {
				series = ops[0].Object.(*v1.BackupSeries)
			}
			if c := series.Status.Conditions.Find(v1.ConditionBackedUp); c.Reason != reason || len(tx.Events()) != events {
				t.Errorf("after %d restarts: %+v with events %v; want %s with %d", restarts, c, tx.Events(), reason, events)
			}
		}
	}
}
