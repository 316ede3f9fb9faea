//go:build e2e

package cluster

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"warren.io/warren/e2e/harness"
)

// kubernetesCamera is a definition as Kubernetes has it.
const kubernetesCamera = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: cameras.example.org},
  spec: {group: example.org, names: {kind: Camera, plural: cameras}, versions: [{name: v1, storage: true, schema: {openAPIV3Schema: {
    properties: {spec: {type: object, required: [url, fps], properties: {
      url: {type: string}, fps: {type: integer, minimum: 0, exclusiveMinimum: true, default: 25},
      port: {x-kubernetes-int-or-string: true, nullable: true}, extra: {x-kubernetes-preserve-unknown-fields: true}}}}}}}]}}`

func TestGeneratedClientDeploysService(t *testing.T) {
	t.Parallel()
	m := harness.New(t).Add("m")
	m.StartCluster()
	m.ImportImage(m)
	m.Apply(kubernetesCamera)

	dir := t.TempDir()
	document, client, socket := filepath.Join(dir, "openapi.json"), filepath.Join(dir, "client"), filepath.Join(m.RunDir, "warren.sock")
	a := m.Get("/v1/openapi.json")
	if err := os.WriteFile(document, []byte(a.Body), 0o600); err != nil || a.Code != http.StatusOK {
		t.Fatalf("%v, %d %.200s", err, a.Code, a.Body)
	}
	run := func(program string, args ...string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
	}
	run("../../hack/fixtures/openapi-client", document, filepath.Join("testdata/openapi", "main.go"), client)
	run(client, socket)
	m.AwaitTasks(2, "m")
	run(client, socket, document)

	ajv := []string{document}
	for schema, path := range map[string]string{"Service": "/v1/services/web", "Camera": "/v1/cameras/front", "NodeList": "/v1/nodes"} {
		body := m.Get(path).Body
		file := filepath.Join(dir, schema+".json")
		if err := os.WriteFile(file, []byte(body), 0o600); err != nil {
			t.Fatal(err)
		}
		ajv = append(ajv, schema+"="+file)
	}
	run("../../hack/fixtures/openapi-ajv", ajv...)
}
