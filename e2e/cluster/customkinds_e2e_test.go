//go:build e2e

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

var cameraKind = yamlObject("CustomResourceDefinition", "camera", "kind: Camera, schema: {type: object, properties: {id: {type: integer}}}")

func yamlCamera(name, spec string) string {
	return strings.Replace(yamlObject("Camera", name, spec), "warren.io", "custom.warren.io", 1)
}

func TestCustomKindInKioskAndBackup(t *testing.T) {
	t.Parallel()
	c, kiosk, phrase := harness.New(t), t.TempDir(), filepath.Join(t.TempDir(), "phrase")
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	site, config := filepath.Join(kiosk, "site.yaml"), yamlObject("Config", "site", "data: {a: b}")
	write(site, yamlCamera("front", "id: 1")+cameraKind+config)
	m := c.Add("m")
	m.StartManager("--manifests", kiosk)
	hasOnly := func(name string) func() bool {
		return func() bool {
			all := harness.Items[v1.CustomResource](m, "cameras")
			return len(all) == 1 && all[0].Metadata.Name == name
		}
	}
	c.Await("the directory is applied", hasOnly("front"))
	checkRefusal(m, "stdin:5: Camera/back: spec.di: unknown field", yamlCamera("back", "di: 1"), "apply", "-f", "-")
	m.Apply(yamlCamera("back", "id: 9007199254740993"))
	checkRefusal(m, "still has objects", "", "delete", "crd/camera")
	write(site, config)
	c.Await("the directory prunes its object, but not the kind", hasOnly("back"))

	before := m.Get("/v1/cameras/back").Body
	write(phrase, "correct horse battery\n")
	m.Ctl("backup", "create", "-o", phrase+".backup", "--passphrase-file", phrase)
	m.Ctl("delete", "customresources", "--all")
	m.Ctl("delete", "crd/camera")
	m.KillWarren()
	m.Warren("recover", "--from", phrase+".backup", "--passphrase-file", phrase, "--force").Must()
	m.Start("run")
	c.Await("the object is back", hasOnly("back"))
	// This includes the UID, by which owned objects refer to it.
	if after := m.Get("/v1/cameras/back").Body; after != before || !strings.Contains(after, "9007199254740993") {
		t.Errorf("got  %swant %s", after, before)
	}
}
