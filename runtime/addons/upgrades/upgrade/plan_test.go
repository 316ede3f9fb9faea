package upgrade

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

// play runs a node that has 1.1 installed through orders like "Try a 1.2", and through what the guard does.
// It returns the last answer and the version that runs.
func play(script string) string {
	n := Node{Base: Program{Version: "1.1"}}
	var order v1.UpgradeOrder
	for step := range strings.SplitSeq(script, ", ") {
		switch words := strings.Fields(step); step {
		case "pass":
			n.Trial.Passed = true
		case "crash":
			n.GoBack(Certain, step)
		case "doubt":
			n.GoBack(Likely, step)
		case "outage":
			n.GoBack(Blameless, step)
		case "none":
			order = v1.UpgradeOrder{}
		default:
			order = v1.UpgradeOrder{Step: v1.UpgradeStep(words[0]), Attempt: words[1], Version: words[2]}
		}
		for p := n.Plan(order); p.Action != Wait; p = n.Plan(order) {
			if p.Action == Fetch {
				p.Next.Staged = Program{Attempt: order.Attempt, Version: order.Version, Dir: order.Attempt}
			}
			n.Saved(p.Next)
		}
	}
	runs := n.Base.Version
	if n.Trial.Exists() {
		runs = n.Trial.Version + "/" + n.Fallback()
	}
	return strings.TrimSpace(string(n.Plan(order).Report.State) + " " + runs)
}

func TestOrders(t *testing.T) {
	for _, c := range [][2]string{
		{"Fetch a 1.2", "Staged 1.1"},
		{"Try a 1.2", "Trying 1.2/1.1"},
		{"Try a 1.0", "Current 1.1"},
		{"Try a 1.1+other", "Current 1.1"},
		{"Later a 1.2", "1.1"},
		{"Try a 1.2, pass", "Passed 1.2/1.1"},
		{"Try a 1.2, pass, none", "1.2/1.1"},
		{"Try a 1.2, pass, Confirm a 1.2", "Current 1.2"},
		{"Try a 1.2, pass, Confirm b 1.3", "1.2/1.1"},
		{"Try a 1.2, Confirm a 1.2, Revert a 1.2, Try b 1.1", "Current 1.2"},
		{"Try a 1.2, Revert a 1.2", "Reverted 1.1"},
		{"Try a 1.2, pass, Fetch b 1.3", "Staged 1.2/1.1"},
		{"Try a 1.2, pass, Try b 1.3", "Trying 1.3/1.1"},
		{"Try a 1.2, crash, Revert a 1.2", "Failed 1.1"},
		{"Try a 1.2, crash, none, Fetch a 1.2, Try a 1.2", "Failed 1.1"},
		{"Try a 1.2, crash, Try b 1.2", "Trying 1.2/1.1"},
		{"Try a 1.2, outage", "Reverted 1.1"},
		{"Try a 1.2, outage, Confirm a 1.2", "Reverted 1.1"},
		{"Try a 1.2, doubt, Fetch a 1.2, Try a 1.2", "Trying 1.2/1.1"},
		{"Try a 1.2, doubt, Fetch a 1.2, Try a 1.2, doubt", "Failed 1.1"},
	} {
		if got := play(c[0]); got != c[1] {
			t.Errorf("%s: got %q, want %q", c[0], got, c[1])
		}
	}
}
