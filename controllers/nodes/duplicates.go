package nodes

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// Machine is a machine that claims to be a node.
type Machine struct {
	ID      string // the ID it has chosen
	Address string // for people
}

// lookAgain is how soon to check again whether a machine is gone.
const lookAgain = 5 * time.Second

// checkDuplicates decides which machine is the node if several claim to be, because a disk was copied. The first one stays the node
// while it is there: its tasks have run for longer.
func (c Controller) checkDuplicates(n *v1.Node) (is meta.Condition, changed bool, again time.Duration) {
	all, sure := c.Liveness.Claimants(n.Metadata.Name)
	only := v1.ActiveMachine(n)
	switch {
	case len(all) < 2 && only == "":
		return is, false, 0
	case len(all) < 2 && !sure:
		return is, false, lookAgain
	case len(all) < 2:
		return meta.Condition{Type: v1.ConditionDuplicated, Status: meta.False, Reason: "Alone", Message: "only one machine claims to be this node"}, true, 0
	}
	at := max(slices.IndexFunc(all, func(m Machine) bool { return m.ID == only }), 0)
	var others []string
	for i, m := range all {
		if i != at {
			others = append(others, m.Address)
		}
	}
	is = meta.Condition{Type: v1.ConditionDuplicated, Status: meta.True, Reason: all[at].ID,
		Message: fmt.Sprintf("%d machines claim to be this node: the one at %s is accepted, the one at %s is rejected; was its disk copied?",
			len(all), all[at].Address, strings.Join(others, " and at "))}
	was := n.Status.Conditions.Find(v1.ConditionDuplicated)
	return is, was.Status != meta.True || was.Reason != is.Reason || was.Message != is.Message, 0
}

func reportDuplicates(tx *control.Tx, n *v1.Node, is meta.Condition) {
	if is.Status == meta.True {
		tx.Warn(n, "Duplicated", "%s On the copy: warren reset, and join again", is.Message)
		return
	}
	tx.Event(n, "NotDuplicated", "%s again", is.Message)
}
