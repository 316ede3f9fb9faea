package sites

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/health"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestOnlyChangesAreSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := memstore.New()
		sent := make(chan []byte, 1000)
		r := summaryReporter{
			Store: s, AddChecks: func(*health.Input) {}, Send: func(data []byte) { sent <- data },
			Voucher: func(context.Context) fleet.Voucher { return fleet.Voucher{} },
		}
		go r.Run(t.Context())
		time.Sleep(time.Hour)
		if len(sent) != 1 || fleet.ParseSummary(<-sent).Verdict != "Healthy" {
			t.Fatal("an idle site must send Healthy, once")
		}

		source := meta.New[v1.GitSource]("shops")
		source.Status.Applied = strings.Repeat("c", 40)
		for i := range 100 {
			source.Status.Conditions = meta.Conditions{{
				Type: v1.ConditionApplied, Status: meta.False, Reason: v1.SourceUnreachable,
				Message: strings.Repeat("x", i) + strings.Repeat("<", 5000),
			}}
			put := store.Op{Verb: store.Put, Key: source.Key(), Object: source.Clone(), Guard: store.Any}
			if _, err := s.Commit(t.Context(), put); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
		}
		if n := len(sent); n == 0 || n > 6 {
			t.Fatalf("%d summaries in five minutes of one failure, want 1 to 6", n)
		}
		data := <-sent
		got := fleet.ParseSummary(data)
		if got.Problems != 1 || subject(got.Cause) != "gitsource/shops" || len(got.Commits) != 1 {
			t.Errorf("summary = %+v, want the commit and the problem of the source", got)
		}
		if len(data) > relay.MaxSummary {
			t.Errorf("the summary has %d bytes", len(data))
		}
	})
}

func TestWaitsForRebootsAreSentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, sent := memstore.New(), make(chan []byte, 1000)
		for i, letter := range "abcdefg" {
			n := meta.New[v1.Node](string(letter))
			n.Status.State, n.Status.Reboot.RequiredSince = v1.NodeReady, time.Now().Add(-time.Duration(i)*time.Hour)
			if _, err := s.Commit(t.Context(), store.CreateOp(n)); err != nil {
				t.Fatal(err)
			}
		}
		r := summaryReporter{
			Store: s, AddChecks: func(*health.Input) {}, Send: func(data []byte) { sent <- data },
			Voucher: func(context.Context) fleet.Voucher { return fleet.Voucher{} },
		}
		go r.Run(t.Context())
		<-time.After(time.Hour)
		if len(sent) != 1 {
			t.Fatalf("%d summaries, want 1", len(sent))
		}
		got := fleet.ParseSummary(<-sent)
		text := got.DescribeReboots(time.Now())
		if got.Verdict != "Healthy" || !strings.HasPrefix(text, "g for 7h") || !strings.HasSuffix(text, ", 2 more") {
			t.Errorf("%s, and these wait: %s", got.Verdict, text)
		}
	})
}

func TestFirstSummaryDoesNotDenyItsLink(t *testing.T) {
	snapshot := control.NewSnapshot(v1.Kinds, []meta.Object{meta.New[v1.Relay](v1.RelayName)}, 1)
	if f := factsOf(health.Input{Snapshot: snapshot, Now: time.Now()}); f.Verdict != "Healthy" || f.Cause != "" {
		t.Errorf("facts = %+v, want Healthy without a cause", f)
	}
}

func TestDownloadIsShownBesideWorseFindings(t *testing.T) {
	set := meta.New[v1.Set](v1.KioskSet)
	set.Spec.Wanted = v1.SetVersion{Number: 1, Title: "release 1", Subject: "a: b"}
	set.Status.Observed = 1
	set.Status.Conditions = meta.Conditions{{
		Type: v1.ConditionApplied, Status: meta.False, Reason: v1.SourcePending, Message: "release 1: a: b: downloading 60 %",
	}}
	down := meta.New[v1.Node]("till")
	down.Status.State = v1.NodeDown
	for _, objects := range [][]meta.Object{{set}, {set, down}} {
		cause := factsOf(health.Input{Snapshot: control.NewSnapshot(v1.Kinds, objects, 1), Now: time.Now()}).Cause
		if strings.Count(cause, "downloading 60 %") != 1 {
			t.Errorf("cause = %q, want the progress once", cause)
		}
	}
}
