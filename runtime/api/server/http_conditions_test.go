package server

import "testing"

func TestUnknownFieldsOfConditionsAreRefused(t *testing.T) {
	const path, at = " /v1/cameras/front/status", `"2026-01-01T00:00:00Z"`
	ready := func(more string) string {
		return `{"status":{"conditions":[{"type":"Ready","status":"True",` + more + `}]}}`
	}
	f := serve(t, admitting)
	withCamera(t, f)
	f.site(t).expect(t, []exchange{
		{"PATCH" + path, asMerge, ready(`"lastTransitionTime":` + at), 422, "write transitionTime"},
		{"PATCH" + path, asMerge, ready(`"observedGeneration":1`), 422, "status.conditions[0].observedGeneration"},
		{"PUT" + path, "", ready(`"mesage":"a"`), 422, "use one of type, status"},
		{"PATCH" + path, asMerge, ready(`"reason":"Up","message":"a","transitionTime":` + at), 200, `"reason":"Up"`},
	}...)
}
