package migrations

import (
	"os"
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// markedIngress is from the etcd of release 0.2.6. Its rule for / is above one for /admin, which admits one network.
func markedIngress(t *testing.T) string {
	t.Helper()
	stored, err := os.ReadFile("testdata/ingress-0.2.6.json")
	if err != nil {
		t.Fatal(err)
	}
	return string(stored)
}

func TestMarksOfRules(t *testing.T) {
	rules := migrated(t, markedIngress(t))[0].(*v1.Ingress).Spec.Rules
	if open := rules[0]; open.Service != "web" || open.HasSteps() {
		t.Errorf("the open rule is %+v", open)
	}
	if admin := rules[1]; admin.Service != "web" || !slices.Equal(admin.Allow.Addresses, []string{"192.168.1.0/24"}) {
		t.Errorf("the protected rule is %+v", admin)
	}
}

func TestRuleThatHasLostItsSteps(t *testing.T) {
	o, err := v1.Kinds.Decode([]byte(markedIngress(t)))
	if err != nil {
		t.Fatal(err)
	}
	rule := &o.(*v1.Ingress).Spec.Rules[1]
	rule.Allow = nil // release 0.2.1 drops the fields that it does not know
	All.Object(o)
	if rule.Service != "web" || !rule.IsProtected() || !slices.Equal(rule.Allow.Addresses, []string{nobody}) {
		t.Errorf("rule = %+v, want it to admit nobody", rule)
	}
	var problems meta.Problems
	if o.Validate(&problems); problems.Err() != nil {
		t.Errorf("nobody could label the Ingress: %v", problems.Err())
	}
}
