package access

import (
	"errors"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestOperatorsCannotChangeRolesByARollback(t *testing.T) {
	for name, x := range map[string]struct {
		earlier v1.NodeSpec
		want    error
	}{
		"cordoned": {v1.NodeSpec{Unschedulable: true}, nil},
		"manager":  {v1.NodeSpec{Role: v1.RoleManager}, store.ErrForbidden},
		"witness":  {v1.NodeSpec{ManagerMode: "Witness"}, store.ErrForbidden},
	} {
		was, is, trial := meta.New[v1.Node]("n1"), meta.New[v1.Node]("n1"), meta.New[v1.Trial]("role")
		was.Spec = x.earlier
		if err := trial.Spec.SetChanges([]v1.TrialChange{{Was: was, Is: is}}); err != nil {
			t.Fatal(err)
		}
		operator := person{Store: memstore.New(is), caller: Caller{Name: "anna", Role: v1.RoleOperator},
			onDenied: func(Caller, error) {}}
		if _, err := operator.Commit(t.Context(), store.CreateOp(trial)); !errors.Is(err, x.want) {
			t.Errorf("%s: error = %v, want %v", name, err, x.want)
		}
	}
}
