package sops

import (
	"fmt"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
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

func TestDeployedUploadsStay(t *testing.T) {
	const writer = "  a: {image: a, volumes: [./DIR:/etc/app]}\n"
	const reader = "  b: {image: a, volumes: ['./DIR:/etc/app:ro']}\n"
	project := func(services string) map[string]string {
		text := "services:\n" + strings.ReplaceAll(services, "DIR", "x")
		return map[string]string{"compose.yaml": text, "x/a": "1", "y/a": "1"}
	}
	for deployed, stays := range map[string]bool{
		writer + strings.ReplaceAll(reader, "DIR", "y"): true,
		writer:          false, // the second service joins it
		writer + reader: false, // they have the volume
	} {
		before, err := load(WithoutKeys(), project(deployed))
		if err != nil {
			t.Fatal(err)
		}
		d := WithoutKeys()
		d.CompareWith(func() (store.Store, error) { return memstore.New(before.Objects()...), nil })
		r, err := load(d, project(writer+reader))
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range r.Objects() {
			if s, ok := o.(*v1.Service); ok && (s.Spec.Mounts[0].Volume == "") != stays {
				t.Errorf("after\n%s%s has the volume %q", deployed, s.Key(), s.Spec.Mounts[0].Volume)
			}
		}
		if said := fmt.Sprint(r.Warnings); stays && !strings.Contains(said, "other tasks or backups") {
			t.Errorf("warnings: %s", said)
		}
	}
}
