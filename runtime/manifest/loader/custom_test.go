package loader

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestPatchOfCustomObject(t *testing.T) {
	const front = "apiVersion: custom.warren.io/v1\nkind: Camera\nmetadata: {name: front}\n"
	for patch, want := range map[string]string{
		"env: {B: b}, ports: [2]": `{"env":{"A":"a","B":"b"},"id":9007199254740993,"ports":[2]}`,
		"fsp: 30":                 "front.yaml:2: Camera/front: spec.fsp: unknown field",
	} {
		r, err := Read(t.Context(), Options{FS: fstest.MapFS{
			"kustomization.yaml": {Data: []byte("resources: [front.yaml, kind.yaml]\npatches: [{path: patch.yaml}]\n")},
			"front.yaml":         {Data: []byte("# At the door.\n" + front + "spec: {env: {A: a}, ports: [1], id: 9007199254740993}\n")},
			"patch.yaml":         {Data: []byte(front + "spec: {" + patch + "}\n")},
			"kind.yaml": {Data: []byte("apiVersion: warren.io/v1\nkind: CustomResourceDefinition\nmetadata: {name: camera}\n" +
				"spec: {kind: Camera, schema: {type: object, properties: {ports: {type: array},\n" +
				"  env: {type: object, additionalProperties: true}, id: {type: integer}}}}\n")},
		}}, ".")
		got := fmt.Sprint(err)
		for _, o := range r.Objects() {
			got += fmt.Sprint(o.SpecOf())
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", patch, got, want)
		}
	}
}
