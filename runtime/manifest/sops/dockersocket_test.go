package sops

import (
	"fmt"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/sops/sopstest"
)

func TestEncryptedValuesStayOutOfTheDockerSocket(t *testing.T) {
	key := sopstest.NewKey(t)
	r, err := load(NewDecrypter(keysOf(key)), map[string]string{
		".env":         key.Encrypt(t, ".env", "PORT=8765\n"),
		"compose.yaml": `services: {web: {image: a, expose: ["${PORT}"], labels: {"odd key[0]": "${PORT}"}}}`,
	})
	if err != nil {
		t.Fatal(err)
	}
	s := r.Objects()[0].(*v1.Service)
	if said := fmt.Sprint(s.Metadata.Annotations); len(s.Spec.DockerLabels) > 0 || strings.Contains(said, "expose") {
		t.Errorf("labels %v, annotations %s", s.Spec.DockerLabels, said)
	}
}
