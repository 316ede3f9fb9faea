package projects

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestLimitedUserSeesOnlyItsFirewalledPorts(t *testing.T) {
	c := meta.New[v1.Cluster](v1.ClusterName)
	c.Spec.SingleSignOn = &v1.SingleSignOn{Groups: []v1.GroupRole{{Group: "a", Role: v1.RoleOperator, Projects: []string{"shop"}}}}
	n := meta.New[v1.Node]("n1")
	n.Status.Firewalled = []v1.Blockage{{Service: "blog-db"}, {Service: "shop-db"}}
	seen := Scope{Index: NewIndex([]meta.Object{c}), Projects: []string{"shop"}}.Visible(n).(*v1.Node)
	if got := seen.Status.Firewalled; len(got) != 1 || got[0].Service != "shop-db" {
		t.Errorf("the shop sees %+v", got)
	}
}
