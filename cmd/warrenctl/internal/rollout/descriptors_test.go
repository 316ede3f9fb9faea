package rollout

import (
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/get"
)

func TestDescriptorsEqualTheLists(t *testing.T) {
	for _, k := range v1.Kinds {
		if got, want := get.DescriptorOf(k.Name).Conditions, conditionTypes[k.Name]; !slices.Equal(got, want) {
			t.Errorf("%s: conditions = %v, want %v", k.Name, got, want)
		}
	}
}
