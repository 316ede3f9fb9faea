package sops

import (
	"strings"
	"testing"
	"testing/fstest"

	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops/sopstest"
)

func TestOutlineNamesEncryptedValues(t *testing.T) {
	key, d := sopstest.NewKey(t), WithoutKeys()
	r, err := loader.Outline(t.Context(), loader.Options{Decrypter: d, FS: fstest.MapFS{
		"compose.yaml": {Data: []byte(`services: {web: {image: web, env_file: web.env, environment: {URL: "db://${DB}@db"}}}`)},
		".env":         {Data: []byte(key.Encrypt(t, ".env", "DB=hunter2\n"))},
		"web.env":      {Data: []byte(key.Encrypt(t, "web.env", "A=hunter2\n"))},
	}}, "compose.yaml")
	if err != nil {
		t.Fatal(err)
	}
	model, err := r.Project.Model(nil)
	if err == nil {
		err = r.Project.ResolveFiles(model)
	}
	if err != nil {
		t.Fatal(err)
	}
	data, err := model.MarshalYAML()
	text := d.Describe(string(data))
	if err != nil || strings.Contains(text, "hunter2") || !strings.Contains(text, "db://<encrypted DB of ") || !strings.Contains(text, "<encrypted A of ") {
		t.Errorf("%v:\n%s", err, text)
	}
}
