package apply

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/manifest"
)

// An apply ends what an undo has restored, although the template stays the same.
func TestDiffNamesTheEndOfRestoredSecrets(t *testing.T) {
	was, now := ctltest.Service("web", 1, 1, 1, 1), ctltest.Service("web", 1, 1, 1, 1)
	step := manifest.Step{Key: was.Key(), Action: manifest.Configured, From: was, To: now}
	if got := Consequences(step, nil); len(got) > 0 {
		t.Errorf("without an undo: %v", got)
	}
	was.Metadata.Annotate(v1.AnnotationRestoredSources, "Secret/pw=33/34")
	if got := Consequences(step, nil); len(got) != 1 || got[0][0] != "replaces" {
		t.Errorf("after an undo: %v", got)
	}
}
