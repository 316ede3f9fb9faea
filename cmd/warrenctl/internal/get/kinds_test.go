package get

import (
	"testing"

	"warren.io/warren/runtime/policy/health"
)

func TestEveryKindWithAHealthHasADescriptor(t *testing.T) {
	for _, k := range health.Kinds() {
		if DescriptorOf(k.Name).Kind != k {
			t.Errorf("kinds.go lacks the kind %s", k.Name)
		}
	}
}
