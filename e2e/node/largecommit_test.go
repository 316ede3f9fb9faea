//go:build e2e

package node

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
	limits "warren.io/warren/runtime/store"
)

// TestAsManyAsPromised changes as many objects with one command as a commit may contain.
func TestAsManyAsPromised(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	var all strings.Builder
	for i := range limits.MaxUserOps {
		all.WriteString(service(fmt.Sprintf("s%d", i), image+"replicas: 0"))
	}
	w.Apply(all.String())
	if n := len(harness.Items[json.RawMessage](w, "services")); n != limits.MaxUserOps {
		t.Errorf("%d services are there", n)
	}
	w.Ctl("delete", "service", "--all")
	if n := len(harness.Items[json.RawMessage](w, "services")); n != 0 {
		t.Errorf("%d services are left", n)
	}
}
