//go:build e2e

package node

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"warren.io/warren/e2e/release"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
)

// releasedClient returns the path of the warrenctl of a release.
func releasedClient(t *testing.T, version string) string {
	t.Helper()
	build := exec.Command("../../hack/released/build", version)
	build.Stderr = os.Stderr
	dir, err := build.Output()
	if err != nil {
		t.Fatalf("build release %s: %v", version, err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), "warrenctl")
}

// TestReleasedClients checks that the clients of earlier releases change only what they know, and can still change all of that.
func TestReleasedClients(t *testing.T) {
	t.Parallel()
	first, second := releasedClient(t, "0.1"), releasedClient(t, "0.2")
	w := startNode(t)
	run := func(stdin, program string, args ...string) {
		t.Helper()
		if out, errs, err := w.Run(stdin, program, args...); err != nil {
			t.Fatalf("%s %q: %v\n%s%s", program, args, err, out, errs)
		}
	}
	w.Ctl("create", "volume", "db")
	w.Apply(service("db", keepsRows+"\nliveness: {tcp: {port: 8080}}\nenv: {MODE: before}\nresources: {limits: {disk: 100Mi}}"), "--wait")
	want := w.service("db").Spec
	check := func(after string) {
		t.Helper()
		if got := w.service("db").Spec; !reflect.DeepEqual(got, want) {
			t.Fatalf("after %s the service is\n%+v, want\n%+v", after, got, want)
		}
	}

	for _, args := range [][]string{{"label", "service/db", "tier=data"}, {"annotate", "service/db", "note=old"}, {"restart", "service/db", "--wait"}} {
		run("", first, args...)
		check(args[0])
	}
	if m := w.service("db").Metadata; m.Labels["tier"] != "data" || m.Annotations["note"] != "old" {
		t.Errorf("the metadata is %+v", m)
	}
	if task := w.awaitTask("db", "runs", ready); len(task.Spec.Mounts) != 1 || task.Spec.Liveness == nil {
		t.Errorf("the restarted task is %+v", task.Spec)
	}
	run("", first, "scale", "service/db", "--replicas", "0")
	*want.Replicas = 0
	check("scale")
	run("", "env", "VISUAL=sed -i s/before/after/", first, "edit", "service/db")
	want.Env[0].Value = "after"
	check("edit")
	plain := "apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: db}\n" +
		"spec: {image: '" + want.Image + "', args: [-rows, /data/rows], restart: {delay: 100ms}, replicas: 0}\n"
	run(plain, first, "apply", "-f", "-")
	want.Env = nil
	check("apply")

	// The same manifest means something else to a client that knows mounts.
	run(plain, second, "apply", "-f", "-")
	want.Mounts, want.Liveness, want.Update, want.Resources.Limits.Disk = nil, nil, nil, 0
	check("apply by 0.2")

	const newer = "update: {forwardOnly: true}, dependsOn: [{job: a}, {service: b}, {job: c}]"
	w.Apply(strings.Replace(plain, "replicas: 0", "replicas: 0, "+newer, 1))
	want = w.service("db").Spec
	run("", releasedClient(t, release.Last), "label", "service/db", "by-last=true")
	check("label by the last release")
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
		want, wantAddresses := w.service(name), addresses()
		if name == "shop-web" && strings.TrimSpace(wantAddresses) == "" {
			t.Fatal("the Compose service has no virtual IP")
		}
		if out, errs, err := w.Run("", releasedClient(t, release.Last), "apply", "-f", path); err != nil {
			t.Fatalf("apply of %s: %v\n%s%s", file, err, out, errs)
		}
		delete(want.Metadata.Annotations, composename.ProjectLabel) // a record, which the next apply of this release restores
		if changes := manifest.Changes(want, w.service(name)); len(changes) > 0 {
			t.Errorf("apply of %s has changed %+v", file, changes)
		}
		if got := addresses(); got != wantAddresses {
			t.Errorf("apply of %s: virtual IPs = %q, want %q", file, got, wantAddresses)
		}
	}
}
