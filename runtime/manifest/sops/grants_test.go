package sops

import (
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestKioskAsksOnlyForWhatIsMissing(t *testing.T) {
	site, node := memstore.New(), meta.New[v1.Node]("n1")
	node.Status.OS, node.Status.HostPaths = "linux", []string{"/srv"}
	if _, err := site.Commit(t.Context(), store.CreateOp(node)); err != nil {
		t.Fatal(err)
	}
	r, err := loadAt(site, WithSecret(t.Context(), site, "", ""), map[string]string{
		"compose.yaml": "services: {a: {image: a, privileged: true, volumes: ['/srv/a:/a', '/other:/b']}}",
		"cluster.yaml": "apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: warren}\nspec: {allow: [Privileged]}",
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(r.Warnings); len(r.Warnings) != 1 || !strings.Contains(got, "allow-host-path=/other") {
		t.Errorf("warnings = %s, want one about /other", got)
	}
}
