package server

import (
	"fmt"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

func TestWritesKeepRecords(t *testing.T) {
	const web, paused = " /v1/services/web", v1.AnnotationPaused
	f := serve(t, admitting)
	s := f.site(t)
	recorded := fmt.Sprintf(`{"metadata":{"name":"web","labels":{%q:"shop"},"annotations":{%q:"true",%q:"1",%q:"none"}},`+
		`"spec":{"image":"hello:1"}}`, v1.SetLabel, paused, v1.AnnotationRestartedAt, v1.AnnotationHealthcheck)
	const unchanged = `"revision":2,`
	s.expect(t, []exchange{
		{"POST /v1/services", "", recorded, 201, unchanged},
		{"PUT" + web, "", webJSON, 200, unchanged},
		{"PUT" + web, "", `{"metadata":{"uid":2,"revision":2},"spec":{"image":"hello:1"}}`, 200, unchanged},
		{"PATCH" + web, asMerge, `{"metadata":{"labels":null,"annotations":null}}`, 200, unchanged},
		{"PATCH" + web, asPatch, `[{"op":"add","path":"/metadata/annotations","value":{}}]`, 200, unchanged},
		{"PATCH" + web, asApply, serviceYAML("web", "hello:1"), 200, unchanged},
		{"PUT" + web + "?dryRun=All", "", `{"metadata":{"annotations":{"` + paused + `":""}},"spec":{"image":"a"}}`, 200, "!" + paused},
		{"PATCH" + web + "?dryRun=All", asMerge, `{"metadata":{"annotations":{"` + paused + `":null}}}`, 200, "!" + paused},
	}...)

	grpc := f.dial(t)
	commit(t, grpc, put(aService("web")))
	o, err := grpc.Get(t.Context(), aService("web").Key())
	if err != nil {
		t.Fatal(err)
	}
	if m := o.Meta(); len(m.Annotations) != 3 || m.Labels[v1.SetLabel] != "shop" {
		t.Fatalf("after a put in gRPC: %+v", m)
	}

	// This is how every release of warrenctl resumes an update.
	resumed := meta.CloneOf(o.(*v1.Service))
	resumed.Metadata.Annotate(paused, "")
	commit(t, grpc, store.UpdateOp(resumed))
	s.expect(t, exchange{"GET" + web, "", "", 200, "!" + paused})

	// The undo route returns such a copy for a PUT.
	if o, err = grpc.Get(t.Context(), o.Key()); err != nil {
		t.Fatal(err)
	}
	bare := o.Clone()
	bare.Meta().Annotations = nil
	body, _ := meta.Encode(bare)
	s.expect(t, exchange{"PUT" + web, "", string(body), 200, "!annotations"})
}
