package sops

import (
	"fmt"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

// A directory either follows the files or is shared, and a warning names what it lacks.
func TestWhichDirectoriesAreShared(t *testing.T) {
	const project = "name: certs\nservices:\n  a: {image: a, volumes: [%q]}\n  b: {image: a, volumes: [%q]}\n"
	for mounts, isShared := range map[[2]string]bool{
		{"./config:/etc/app", "./config:/etc/app"}:                 false,
		{"./config:/etc/concert", "./config:/etc/other"}:           false,
		{"./config:/etc/app", "./config:/etc/app:ro"}:              true,
		{"./config:/etc/letsencrypt", "./config:/etc/letsencrypt"}: true,
		{"./certs:/etc/app", "./certs:/etc/other"}:                 true,
	} {
		r, err := load(WithoutKeys(), map[string]string{
			"compose.yaml": fmt.Sprintf(project, mounts[0], mounts[1]), "config/a": "1", "certs/a": "1",
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range r.Objects() {
			if s, ok := o.(*v1.Service); ok && (s.Spec.Mounts[0].Volume != "") != isShared {
				t.Errorf("%s: %s has the volume %q", mounts, s.Key(), s.Spec.Mounts[0].Volume)
			}
		}
		want := "other tasks or backups"
		if isShared {
			want = "later changes of the files do not reach it"
		}
		if said := fmt.Sprint(r.Warnings); !strings.Contains(said, want) {
			t.Errorf("%s: no warning says %q", mounts, want)
		}
	}
}
