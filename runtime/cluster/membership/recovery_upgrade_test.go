package membership

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestRestoreGivesNoNodeAnUpgradeTurn(t *testing.T) {
	for state, want := range map[v1.UpgradeState]v1.UpgradeState{"Trying": "", "Passed": "", "Failed": "Failed"} {
		n := meta.New[v1.Node]("n1")
		n.Status.UpgradeOrder = v1.UpgradeOrder{Attempt: "a", Step: v1.UpgradeTry}
		n.Status.Upgrade = v1.UpgradeReport{Attempt: "a", State: state}
		n = withoutUpgradeTurns([]meta.Object{n})[0].(*v1.Node)
		if got := v1.UpgradeStateOf(n); got != want || v1.HasUpgradeTurn(n) {
			t.Errorf("%s: state = %q, turn = %t, want %q and no turn", state, got, v1.HasUpgradeTurn(n), want)
		}
	}
}
