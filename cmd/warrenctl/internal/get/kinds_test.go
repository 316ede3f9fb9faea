package get

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestEveryKindHasADescriptor(t *testing.T) {
	for _, k := range v1.Kinds {
		if DescriptorOf(k.Name).Kind != k {
			t.Errorf("kinds.go lacks the kind %s", k.Name)
		}
	}
	if len(descriptors) != len(v1.Kinds) {
		t.Errorf("kinds.go has %d descriptors, want %d", len(descriptors), len(v1.Kinds))
	}
}
