package readiness

import (
	"context"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
)

func TestFailureOfFrozenTaskDoesNotCount(t *testing.T) {
	check := v1.Readiness{Exec: &v1.ExecCheck{Command: []string{"false"}}}
	check.Default()
	for _, frozen := range []bool{false, true} {
		task := Task{
			Exec:        func(context.Context, []string) (int, string, error) { return 1, "", nil },
			FrozenSince: func(time.Time) bool { return frozen },
		}
		if problem, sure := task.ask(t.Context(), check); problem == "" || sure == frozen {
			t.Errorf("frozen = %t: problem = %q and sure = %t", frozen, problem, sure)
		}
	}
}
