package tasks

import (
	"testing"

	"warren.io/warren/runtime/host"
)

func TestDigestOutlastsALostReport(t *testing.T) {
	var known digests
	for i, step := range []struct {
		uid                    int64
		inStatus, onHost, want string
	}{
		{1, "", "a", ""}, {1, "a", "a", "a"},
		{1, "", "", "a"},   // the report is lost, and the next attempt has not resolved the tag yet
		{2, "", "", ""},    // another task of the same name
		{3, "b", "b", "b"}, // after a reboot, the first decision starts the next attempt
		{3, "", "", "b"},
	} {
		want := []host.Task{{Name: "web", UID: step.uid, ImageDigest: step.inStatus}}
		known = known.pin(want, []host.State{{Name: "web", UID: step.uid, ImageDigest: step.onHost}})
		if want[0].ImageDigest != step.want {
			t.Errorf("step %d: the digest is %q, want %q", i, want[0].ImageDigest, step.want)
		}
	}
}

func TestRollbackForgetsTheDigestOnTrial(t *testing.T) {
	states := []host.State{{Name: "web", UID: 1, ImageDigest: "new"}}
	known := digests{}.pin([]host.Task{{Name: "web", UID: 1}}, states)
	want := []host.Task{{Name: "web", UID: 1, Earlier: true}}
	known.pin(want, states)
	if got := want[0].ImageDigest; got != "" {
		t.Errorf("the earlier template has the digest %q, want none", got)
	}
}
