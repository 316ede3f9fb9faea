package v1

import (
	"testing"

	"warren.io/warren/apis/meta"
)

func TestConstraints(t *testing.T) {
	n := meta.New[Node]("n1")
	n.Metadata.Labels = map[string]string{"zone": "roof", "example.org/gpu": ""}
	n.Status.Hostname, n.Status.Role, n.Status.OS, n.Status.Arch = "Till-1", RoleWorker, "linux", "amd64"
	for text, want := range map[string]bool{
		"node.labels.zone == roof": true, "node.labels.zone==roof": true, "node.labels.zone != roof": false, "node.labels.zone == Roof": false,
		"node.labels.zone in (cellar, roof)": true, "node.labels.zone notin (roof)": false, "node.labels.rack != 1": true, "node.labels.rack == 1": false,
		"node.labels.example.org/gpu exists": true, "node.labels.zone !exists": false, "node.labels.rack !exists": true, "!node.labels.rack": true,
		"node.role != manager": true, "node.role == manager": false, "node.name == n1": true, "node.hostname == Till-1": true, "node.hostname == n1": false,
		"node.arch in (amd64, arm64)": true, "node.platform.arch == x86_64": true, "node.platform.arch==aarch64": false, "node.platform.os == linux": true,
	} {
		if why := constraintProblem(t, text); why != "" {
			t.Errorf("%s: %s", text, why)
		}
		p := Placement{Constraints: []string{text}}
		if got := p.ParseConstraints().FirstUnmet(n); (got == "") != want || got != "" && got != text {
			t.Errorf("%s: unmet is %q, want that it holds: %t", text, got, want)
		}
	}
}

func constraintProblem(t *testing.T, text string) string {
	t.Helper()
	s := meta.New[Service]("web")
	s.Spec.Image, s.Spec.Placement.Constraints = "a", []string{text}
	s.SetDefaults()
	var p meta.Problems
	if s.Validate(&p); p.Err() == nil {
		return ""
	}
	return p.Error()
}

func TestPlacementProblems(t *testing.T) {
	const known = "? There are node.name, node.hostname, node.role, node.arch, node.platform.arch, node.platform.os and node.labels.KEY"
	const form = " is not a valid constraint; write it like node.labels.zone == roof, with ==, !=, in (a, b), notin (a, b), exists or !exists"
	for in, want := range map[string]string{
		`{"constraints":["node.role==manager"],"spread":["node.labels.zone"],"maxPerNode":2}`: "",
		`{"constraints":["zone == roof"]}`:                 `spec.placement.constraints[0]: "zone" is unknown; did you mean "node.labels.zone"` + known,
		`{"constraints":["node.zone == roof"]}`:            `spec.placement.constraints[0]: "node.zone" is unknown; did you mean "node.labels.zone"` + known,
		`{"constraints":["node.label.zone == roof"]}`:      `spec.placement.constraints[0]: "node.label.zone" is unknown; did you mean "node.labels.zone"` + known,
		`{"constraints":["engine.labels.os == x"]}`:        `spec.placement.constraints[0]: "engine.labels.os" is unknown; did you mean "node.labels.os"` + known,
		`{"constraints":["node.Hostname == a"]}`:           `spec.placement.constraints[0]: "node.Hostname" is unknown; did you mean "node.hostname"` + known,
		`{"constraints":["role == manager"]}`:              `spec.placement.constraints[0]: "role" is unknown; did you mean "node.role"` + known,
		`{"constraints":["node.role == Manager"]}`:         `spec.placement.constraints[0]: node.role: "Manager" is not allowed; did you mean "manager"?`,
		`{"constraints":["node.arch == amd46"]}`:           `spec.placement.constraints[0]: node.arch: "amd46" is not allowed; did you mean "amd64"?`,
		`{"constraints":["node.labels.zone = "]}`:          `spec.placement.constraints[0]: "node.labels.zone = " names no value to compare with; to test for presence, write node.labels.zone exists`,
		`{"constraints":["node.labels.zone > 3"]}`:         `spec.placement.constraints[0]: "node.labels.zone > 3"` + form,
		`{"constraints":["node.arch in (amd64","arm64)"]}`: `spec.placement.constraints[0]: "node.arch in (amd64" was cut at a comma; write all of it in quotes: "node.arch in (amd64, arm64)"; spec.placement.constraints[1]: "arm64)" was cut at a comma; write all of it in quotes: "node.arch in (amd64, arm64)"`,
		`{"constraints":"node.role == manager"}`:           `spec.placement.constraints: is the text "node.role == manager"; a list is expected, like ["node.role == manager"]`,
		`{"spread":["zone"],"maxPerNode":-1}`:              `spec.placement.spread[0]: "zone" is unknown; did you mean "node.labels.zone"` + known + `; spec.placement.maxPerNode: -1 is negative; write a number of tasks from 1, or leave it out`,
	} {
		_, p := Kinds.DecodeStrict([]byte(service(`{"image":"a","placement":` + in + `}`)))
		if got := p.Error(); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", in, got, want)
		}
	}
	_, p := Kinds.DecodeStrict([]byte(service(`{"image":"a","mode":"Global","placement":{"maxPerNode":1}}`)))
	if want := "spec.placement.maxPerNode: has no effect with mode Global, which runs one task on every node; leave it out"; p.Error() != want {
		t.Errorf("got  %s\nwant %s", p.Error(), want)
	}
}
