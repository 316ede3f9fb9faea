package health

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/kinds"
)

func TestEveryKindHasADescriptor(t *testing.T) {
	for _, kind := range v1.Kinds {
		d, _ := descriptorOf(kind.Name)
		if health := kinds.Of(kind.Name).Health; (d.assess == nil) != (health == kinds.NoHealth) {
			t.Errorf("%s: health = %q, but listed in descriptors = %t", kind.Name, health, d.assess != nil)
		}
	}
}
