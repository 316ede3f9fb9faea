//go:build e2e

package node

import (
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
)

// TestReleasedClients checks that the client of the last release changes only what it is asked to.
func TestReleasedClients(t *testing.T) {
	t.Parallel()
	last := filepath.Join(harness.LastRelease(t), "warrenctl")
	w := startNode(t)
	run := func(program string, args ...string) {
		t.Helper()
		w.Run("", program, args...).Must()
	}
	w.Ctl("create", "volume", "db")
	w.Apply(service("db", keepsRows+"\nliveness: {tcp: {port: 8080}}\nenv: {MODE: before}\nresources: {limits: {disk: 100Mi}}"), "--wait")
	want := w.Service("db").Spec
	check := func(after string) {
		t.Helper()
		if got := w.Service("db").Spec; !reflect.DeepEqual(got, want) {
			t.Fatalf("after %s the service is\n%+v, want\n%+v", after, got, want)
		}
	}

	for _, args := range [][]string{{"label", "service/db", "tier=data"}, {"annotate", "service/db", "note=old"}, {"restart", "service/db", "--wait"}} {
		run(last, args...)
		check(args[0])
	}
	if m := w.Service("db").Metadata; m.Labels["tier"] != "data" || m.Annotations["note"] != "old" {
		t.Errorf("the metadata is %+v", m)
	}
	if task := w.AwaitTask("db", "runs", ready); len(task.Spec.Mounts) != 1 || task.Spec.Liveness == nil {
		t.Errorf("the restarted task is %+v", task.Spec)
	}
	run(last, "scale", "service/db", "--replicas", "0")
	*want.Replicas = 0
	check("scale")
	run("env", "VISUAL=sed -i s/before/after/", last, "edit", "service/db")
	want.Env[0].Value = "after"
	check("edit")
}

// convertedFiles have the settings for which annotations stand in.
var convertedFiles = map[string]string{
	"compose.yaml": `
name: shop
services:
  web: {image: "warren.io/hello:1", pull_policy: never, volumes: [/cache]}
`,
	"kubernetes.yaml": `
apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec: {containers: [{name: api, image: "warren.io/hello:1", imagePullPolicy: Never}]}
`,
}

// TestReleasedClientsApplyUnchangedFiles checks that the last release's client removes nothing that this one derives from a file.
func TestReleasedClientsApplyUnchangedFiles(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	for file, name := range map[string]string{"compose.yaml": "shop-web", "kubernetes.yaml": "api"} {
		path := filepath.Join(t.TempDir(), file)
		write(t, path, convertedFiles[file])
		w.Ctl("apply", "-f", path, "--wait")
		addresses := func() string { return w.Ctl("get", "vips", "-o", "jsonpath={.items[*].spec.allPortsAddress}") }
		want, wantAddresses := w.Service(name), addresses()
		if name == "shop-web" && strings.TrimSpace(wantAddresses) == "" {
			t.Fatal("the Compose service has no virtual IP")
		}
		w.Run("", filepath.Join(harness.LastRelease(t), "warrenctl"), "apply", "-f", path).Must()
		delete(want.Metadata.Annotations, composename.ProjectLabel) // a record, which the next apply of this release restores
		delete(want.Metadata.Annotations, v1.AnnotationRunsOnce)    // that client means its own default
		if changes := manifest.Changes(&want, new(w.Service(name))); len(changes) > 0 {
			t.Errorf("apply of %s has changed %+v", file, changes)
		}
		if got := addresses(); got != wantAddresses {
			t.Errorf("apply of %s: virtual IPs = %q, want %q", file, got, wantAddresses)
		}
	}
}
