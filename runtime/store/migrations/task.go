package migrations

import (
	"strings"

	v1 "warren.io/warren/apis/v1"
)

// completedBefore is spec.tried as release 0.2.3 stores it: TRIAL/HASH.
const completedBefore = "warren.io/completed-before"

// moveTriedRun keeps the undo of a trial from running a one-shot service, such as a database's migration, a second time.
func moveTriedRun(t *v1.Task) {
	if trial, hash, ok := strings.Cut(t.Metadata.Annotations[completedBefore], "/"); ok {
		t.Spec.Tried = &v1.TriedRun{Trial: trial, Completed: hash}
		t.Metadata.Annotate(completedBefore, "")
	}
}
