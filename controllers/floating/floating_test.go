package floating

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// node returns a node with its name for a MAC.
func node(name string, state v1.NodeState, does v1.FloatingState, answering, problem string) *v1.Node {
	n := meta.New[v1.Node](name)
	if n.Status.State = state; does != "" {
		n.Status.FloatingAddresses = []v1.NodeFloatingAddress{{Name: "shop", Generation: 2, State: does, MAC: name, Answering: answering, Problem: problem}}
	}
	return n
}

func TestStatus(t *testing.T) {
	const ready, down, holding, standby = v1.NodeReady, v1.NodeDown, v1.FloatingHolding, v1.FloatingStandby
	outdated := node("a", ready, holding, "", "")
	outdated.Status.FloatingAddresses[0].Generation = 1
	ofDeleted := node("a", ready, holding, "", "")
	ofDeleted.Status.FloatingAddresses[0].UID = 7
	for want, nodes := range map[string][]meta.Object{ // status, reason, holder, standby and a part of the message
		"True Held a b: holds it":                   {node("a", ready, holding, "", ""), node("b", ready, standby, "a", ""), node("c", ready, standby, "a", "sick")},
		"True Held b : holds it":                    {node("a", down, holding, "", ""), node("b", ready, holding, "", "")},
		"False Unhealthy a : last resort: sick":     {node("a", ready, holding, "", "sick")},
		"Unknown SeveralHolders b : a and b":        {node("a", ready, holding, "", ""), node("b", ready, holding, "", "")},
		"Unknown HolderSilent a b: a answers":       {node("a", down, holding, "", ""), node("b", ready, standby, "a", "")},
		"Unknown HolderSilent  : a held it":         {node("a", down, holding, "", "")},
		"False InUse  a: hardware address printer":  {node("a", ready, standby, "printer", "")},
		"False Pending  a: no node has taken":       {node("a", ready, standby, "b", ""), node("b", ready, "", "", "")},
		"False Pending  : no node has taken":        {outdated},
		"False Pending  : no node has":              {ofDeleted},
		"False NoNode  : a cannot hold it: no link": {node("a", ready, v1.FloatingUnable, "", "no link")},
		"False NoNode  : no node matches":           {node("unselected", ready, holding, "", "")},
	} {
		a := meta.New[v1.FloatingAddress]("shop")
		a.Metadata.Generation, a.Status.Node = 2, "a"
		a.Spec = v1.FloatingAddressSpec{Address: "192.0.2.50", Nodes: v1.NodeSelector{Constraints: []string{"node.name != unselected"}}}
		contract := Controller{}.Contract()
		for run := range 2 {
			tx := control.NewTx(control.NewSnapshot(v1.Kinds, append(nodes, a), 1), &contract, time.Unix(1e9, 0))
			if _, err := (Controller{}).Reconcile(t.Context(), tx, "shop"); err != nil {
				t.Fatal(err)
			}
			ops, err := tx.Ops()
			if err != nil || len(ops) != 1-run {
				t.Fatalf("%s: run %d makes %d writes: %v", want, run, len(ops), err)
			}
			if run == 0 {
				a = ops[0].Object.(*v1.FloatingAddress)
			}
		}
		c := a.Status.Conditions.Find(v1.ConditionReady)
		got := strings.Join([]string{string(c.Status), c.Reason, a.Status.Node, strings.Join(a.Status.Standby, ",")}, " ")
		if head, part, _ := strings.Cut(want, ": "); got != head || !strings.Contains(c.Message, part) {
			t.Errorf("got %s: %s\nwant %s", got, c.Message, want)
		}
	}
}
