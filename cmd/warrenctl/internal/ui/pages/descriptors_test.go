package pages

import (
	"slices"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/get"
)

func TestDescriptorsEqualTheLists(t *testing.T) {
	for _, l := range lists {
		if !slices.Equal(get.KindsOfTab(l.title), l.kinds) {
			t.Errorf("the kinds of the tab %s differ", l.title)
		}
		heading := func(title string) string { return ctl.When(title != l.title, title) }
		for _, k := range l.kinds {
			got, want := heading(get.DescriptorOf(k.Name).Title), heading(titles[k])
			if k == v1.UpgradeKind {
				want = "Upgrade" // in upgradeSections
			}
			if got != want {
				t.Errorf("%s: heading = %q, want %q", k.Name, got, want)
			}
		}
	}
}
