package v1

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
)

func TestUsablePlatforms(t *testing.T) {
	atom := []string{"linux/amd64", "linux/amd64/v2", "linux/386"}
	pi := []string{"linux/arm64", "linux/arm/v8", "linux/arm/v7", "linux/arm/v6", "linux/arm/v5"}
	for _, c := range []struct {
		runnable []string
		wanted   string
		want     []string
	}{
		{atom, "", atom},
		{atom, "linux/386", []string{"linux/386"}},
		{atom, "linux/amd64/v1", []string{"linux/amd64"}},
		{atom, "linux/amd64/v2", []string{"linux/amd64/v2", "linux/amd64"}},
		{atom, "linux/amd64/v3", nil},
		{atom, "linux/arm/v7", nil},
		{atom, "linux/mips", nil},
		{pi, "linux/arm", []string{"linux/arm/v7", "linux/arm/v6", "linux/arm/v5"}},
		{pi, "linux/arm64/v8", []string{"linux/arm64"}},
		{pi[:1], "linux/arm/v7", nil},
	} {
		if got := UsablePlatforms(c.runnable, c.wanted); !slices.Equal(got, c.want) {
			t.Errorf("%q on %q = %q, want %q", c.wanted, c.runnable, got, c.want)
		}
	}
}

func TestPlatformOfATemplate(t *testing.T) {
	template := TaskTemplate{Image: "web:1", Platform: "arm/v7", Sidecars: []Container{{Name: "same", Args: []string{"x"}}, {Name: "other", Image: "log:1"}}}
	template.Default()
	var p meta.Problems
	template.Validate(&p, "spec")
	if len(p.List) != 1 || p.List[0].Path != "spec.platform" || !strings.Contains(p.List[0].Reason, "linux/arm/v7") {
		t.Errorf("problems = %v, want one that lists the platforms", p.List)
	}
	for i, want := range []string{template.Platform, ""} {
		if got := template.ContainerTemplate(&template.Sidecars[i]).Platform; got != want {
			t.Errorf("platform of sidecar %s = %q, want %q", template.Sidecars[i].Name, got, want)
		}
	}
}

func TestRegistryLoginsAreChecked(t *testing.T) {
	for text, isValid := range map[string]bool{
		"docker.io=hub r.example:5000=shop localhost=x": true, "r.example": false, "r.example=ann:Hunter2": false,
		"https://r.example=shop": false, "r.example/team=shop": false, "index.docker.io=hub": false, "r.example=a r.example=b": false,
	} {
		var p meta.Problems
		(&NodeSettings{RegistryLogins: strings.Fields(text)}).checkLogins(&p, "set")
		if isValid != (len(p.List) == 0) || !isValid && strings.Contains(p.List[0].Reason, "Hunter2") {
			t.Errorf("%s: problems = %v", text, p.List)
		}
	}
}
