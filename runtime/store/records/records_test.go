package records

import (
	"maps"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

const (
	paused      = v1.AnnotationPaused
	healthcheck = v1.AnnotationHealthcheck
	allPorts    = v1.AnnotationAllPorts
	project     = "warren.io/compose-project"
)

type texts = map[string]string

func storedMetadata(annotations texts) *meta.Metadata {
	return &meta.Metadata{UID: 3, Revision: 7, Created: time.Unix(1, 0), Annotations: annotations}
}

func TestKeep(t *testing.T) {
	stored := storedMetadata(texts{paused: "true", allPorts: "true", "team": "a"})
	both := texts{paused: "true", allPorts: "true"}
	for name, c := range map[string]struct {
		written meta.Metadata
		want    texts
	}{
		"a new document":    {meta.Metadata{}, both},
		"with conditions":   {meta.Metadata{UID: 3, Revision: 7}, both},
		"an earlier copy":   {meta.Metadata{UID: 3, Revision: 6, Created: stored.Created}, both},
		"a current copy":    {*storedMetadata(nil), nil},
		"with empty values": {meta.Metadata{Annotations: texts{paused: "", "team": ""}}, texts{allPorts: "true", "team": ""}},
		"with a new value":  {meta.Metadata{Annotations: texts{allPorts: "false"}}, texts{paused: "true", allPorts: "false"}},
	} {
		Keep(stored, &c.written)
		if got := c.written.Annotations; !maps.Equal(got, c.want) {
			t.Errorf("%s: annotations = %v, want %v", name, got, c.want)
		}
	}
}

func TestKeepForPatch(t *testing.T) {
	stored := storedMetadata(texts{v1.AnnotationUndone: "a"})
	for patch, isKept := range map[string]bool{
		`{"metadata":{"annotations":null}}`:                                  true,
		`{"metadata":{"annotations":{"warren.io/undone-to":null}}}`:          true,
		`[{"op":"add","path":"/metadata/annotations","value":{"team":"a"}}]`: true,
		`{"metadata":{"annotations":{"warren.io/undone":null}}}`:             false,
		`{"metadata":{"annotations":{"warren.io\/undone":null}}}`:            false,
		`[{"op":"remove","path":"/metadata/annotations/warren.io~1undone"}]`: false,
	} {
		patched := storedMetadata(nil)
		KeepForPatch(stored, patched, []byte(patch))
		if got := len(patched.Annotations) > 0; got != isKept {
			t.Errorf("%s: kept = %t, want %t", patch, got, isKept)
		}
	}
}

func TestKeepForManifest(t *testing.T) {
	const mode = v1.AnnotationCompose
	for name, c := range map[string]struct {
		stored, manifest, want texts
		isRevision             bool
	}{
		"state stays":             {stored: texts{paused: "true"}, manifest: texts{paused: ""}, want: texts{paused: "true"}},
		"state is not set":        {manifest: texts{paused: "true", "warren.io/of-a-later-release": "a"}},
		"a setting is removed":    {stored: texts{allPorts: "true", v1.PullPolicyKey("side"): "Never"}},
		"the first origin is set": {manifest: texts{project: "b"}, want: texts{project: "b"}},
		"the origin stays":        {stored: texts{project: "a"}, manifest: texts{project: "b"}, want: texts{project: "a"}},
		"by hand":                 {stored: texts{healthcheck: "{}"}, want: texts{healthcheck: "{}"}},
		"from a Compose file":     {stored: texts{healthcheck: "{}"}, manifest: texts{mode: "swarm"}, want: texts{mode: "swarm"}},
		"from a revision":         {stored: texts{healthcheck: "{}"}, isRevision: true},
	} {
		manifest := &meta.Metadata{Annotations: c.manifest}
		KeepForManifest(storedMetadata(c.stored), manifest, c.isRevision)
		if !maps.Equal(manifest.Annotations, c.want) {
			t.Errorf("%s: annotations = %v, want %v", name, manifest.Annotations, c.want)
		}
	}
}
