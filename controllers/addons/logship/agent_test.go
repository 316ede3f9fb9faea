package logship

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestSimilarBudgetUse(t *testing.T) {
	stored := meta.New[v1.LogShipper]("office-n1")
	stored.Spec.Settings.DailyBudget = 1000
	stored.Status.BudgetUsed = 50
	for used, want := range map[meta.Bytes]bool{0: false, 50: true, 60: true, 200: false} {
		if got := similarBudgetUse(stored, used); got != want {
			t.Errorf("from 50 to %d of 1000: similar = %t, want %t", used, got, want)
		}
	}
}
