package v1

import (
	"slices"
	"testing"
)

func TestUnmounted(t *testing.T) {
	template := TaskTemplate{Mounts: []Mount{{Path: "/srv/db/", Volume: "db"}}}
	got := template.Unmounted([]string{"/", "/proc/x", "/srv/db", "/srv/db/data", "/srv/db2", "logs/", "/logs/old", "/srv"})
	if want := []string{"/srv/db2", "/logs", "/srv"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
