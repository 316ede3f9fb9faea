package imagecopies

import (
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestEveryWorkloadKeepsItsImage(t *testing.T) {
	for _, kind := range v1.Kinds {
		o := kind.New()
		template := v1.TemplateOf(o)
		if listed := slices.Contains(v1.WorkloadKinds, kind.Name); listed != (template != nil) {
			t.Errorf("v1.WorkloadKinds and v1.TemplateOf disagree about the kind %s", kind.Name)
		}
		if template == nil {
			continue
		}
		template.Image = "web:1"
		u := users{}
		u.addObject(kind.Name, o)
		if len(u) == 0 || !slices.Contains(userKinds, kind) {
			t.Errorf("addObject or userKinds lacks the kind %s", kind.Name)
		}
	}
}
