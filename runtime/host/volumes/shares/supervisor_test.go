package shares

import (
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

func TestWarningLastsUntilAllServersAnswer(t *testing.T) {
	media, films := host.Share{ID: "1", Source: "nas:/media"}, host.Share{ID: "2", Source: "//pc/films"}
	mounts := []v1.Mount{{Share: &v1.Share{Source: media.Source}}, {Share: &v1.Share{Source: films.Source}}}
	var sources []string
	s, task := &Supervisor{}, &host.Task{Template: v1.TaskTemplate{Mounts: mounts}}
	s.Adopt("a")
	s.OnChange = func() {
		source, _, _ := strings.Cut(s.Warning("a", task), " ")
		sources = append(sources, source)
	}
	for _, silent := range [][]host.Share{{media, films}, {media, films}, {films}, {{ID: "3", Source: "nas:/other"}}} {
		s.setSilentShares(silent)
	}
	if want := []string{media.Source, films.Source, ""}; !slices.Equal(sources, want) {
		t.Errorf("warnings are about %q, want %q", sources, want)
	}
}
