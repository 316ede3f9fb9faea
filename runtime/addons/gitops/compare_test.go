package gitops

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/manifest"
)

func TestLargeFileHidesNoOtherChange(t *testing.T) {
	step := func(name, from, to string) manifest.Step {
		return manifest.Step{Key: meta.Key{Kind: "Config", Name: name}, Action: manifest.Configured,
			Fields: []manifest.FieldChange{{Path: "spec.data.conf", From: from, To: to}}}
	}
	got := strings.Join(describeSteps([]manifest.Step{step("a", "", strings.Repeat("line\n", 20_000)),
		step("broker", "port 1\nallow_anonymous false\n", "port 2\nallow_anonymous true\n")}), "\n")
	const end = `more lines, which warrenctl diff -f shows
~ config/broker
    spec.data.conf  29 bytes -> 28 bytes
      @@ -1,2 +1,2 @@
      -port 1
      -allow_anonymous false
      +port 2
      +allow_anonymous true`
	if !strings.HasSuffix(got, end) || len(got) > maxDiffBytes {
		t.Errorf("the result has %d bytes, and ends with\n%s", len(got), got[max(0, len(got)-len(end)):])
	}
}
