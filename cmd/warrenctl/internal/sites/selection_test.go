package sites

import (
	"strings"
	"testing"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

func TestSelection(t *testing.T) {
	secret := fleet.NewSecret()
	sites := []relay.Site{
		{Name: "a", Labels: secret.Label("a", map[string]string{"wave": "1", "region": "north"})},
		{Name: "b", Labels: secret.Label("b", map[string]string{"wave": "1"})},
		{Name: "c"},
	}
	for text, want := range map[string]string{
		"all": "a b c", "c,a": "a c", "wave=1": "a b", "wave!=1": "c", "wave=1,region=north": "a", "b,c,wave=1": "b",
		"wave=2": "", "=1": "", "wave=1,": "", "": "", "d,wave=1": "",
	} {
		selected, err := selectFrom(sites, text, secret)
		got := strings.Join(ctl.Collect(selected, func(s fleet.Status) string { return s.Name }), " ")
		if got != want || want == "" && err == nil {
			t.Errorf("%q selects %q (%v), want %q", text, got, err, want)
		}
	}
	sites[2].Labels = sites[1].Labels
	if _, err := selectFrom(sites, "wave=1", secret); err == nil {
		t.Error("labels that the relay has copied to another site were accepted")
	}
}

func TestOnlyASingleNamedSiteKeepsTheOutputPath(t *testing.T) {
	if needsOwnFiles("shop-1", 1) || !needsOwnFiles("all", 2) || !needsOwnFiles("wave=pilot", 1) {
		t.Error("want SITE_FILE for several sites and for labels, and FILE otherwise")
	}
}
