package manifest

import (
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
)

func TestSubstitute(t *testing.T) {
	const text = `apiVersion: warren.io/v1
kind: Service
metadata: {name: web}
spec:
  image: registry.example.org/web:${VERSION}
  replicas: ${REPLICAS}
  command: [sh, -c, 'echo $${HOME} ${NAME}']
  env:
    A: ${QUOTE}
    B: "${REPLICAS}"
    C: ${NONE:-some thing}
    D: ${EMPTY}
    E: "${EMPTY:-filled}"
`
	values := map[string]string{"VERSION": "1.2", "REPLICAS": "3", "NAME": "north", "QUOTE": "x\nreplicas: 9 # \"", "EMPTY": ""}
	docs, err := Reader{Stdin: strings.NewReader(text), Values: values}.Read("-")
	if err != nil {
		t.Fatal(err)
	}
	s := docs[0].Object.(*v1.Service).Spec
	if s.Image != "registry.example.org/web:1.2" || *s.Replicas != 3 || s.Command[2] != "echo ${HOME} north" {
		t.Errorf("%+v", s)
	}
	want := []string{values["QUOTE"], "3", "some thing", "", "filled"}
	for i, v := range s.Env {
		if v.Value != want[i] {
			t.Errorf("%s is %q", v.Name, v.Value)
		}
	}
	delete(values, "VERSION")
	if _, err := (Reader{Stdin: strings.NewReader(text), Values: values}).Read("-"); err == nil ||
		err.Error() != "stdin:5: spec.image: ${VERSION} is not defined; write $${VERSION} for the literal text" {
		t.Error(err)
	}
	without := strings.NewReplacer("${REPLICAS}\n  command", "2\n  command", ":${VERSION}", "").Replace(text)
	if docs, err = Read(strings.NewReader(without), "-"); err != nil || docs[0].Object.(*v1.Service).Spec.Env[0].Value != "${QUOTE}" {
		t.Errorf("without values: %v, %v", docs, err)
	}
}
