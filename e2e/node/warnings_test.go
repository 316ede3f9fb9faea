//go:build e2e

package node

import (
	"net"
	"net/http"
	"strings"
	"testing"

	"warren.io/warren/e2e/artifacts"
)

// TestSaysItBeforehand checks that changes which would surprise later are reported when they are made.
func TestSaysItBeforehand(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	apply := func(code int, text string, flags ...string) string {
		t.Helper()
		r := w.run(text, artifacts.Warrenctl, append([]string{"apply", "-f", "-"}, flags...)...)
		if r.code != code {
			t.Fatalf("exit code %d, want %d: %s%s", r.code, code, r.out, r.err)
		}
		return r.err
	}
	explains := func(name, words string) {
		t.Helper()
		w.Await("why says: "+words, func() bool { return strings.Contains(w.Ctl("why", name), words) })
	}
	object := func(kind, name, spec string) string {
		return "---\n{apiVersion: warren.io/v1, kind: " + kind + ", metadata: {name: " + name + "}, spec: " + spec + "}\n"
	}
	secret := func(key string) string { return object("Secret", "db", "{stringData: {"+key+": x}}") }
	web := func(ports string) string {
		return service("web", image+"env: [{name: P, secret: db, key: password}]\nports: ["+ports+"{port: 80, targetPort: 8080}]")
	}

	contains(t, "refusal", apply(1, secret("pasword")+web("")), "secret/db has no key password", "its keys: pasword")
	apply(0, secret("password")+web("")+object("Ingress", "shop", "{rules: [{service: web}]}"), "--wait")

	var l net.Listener
	if err := w.Do(func() (err error) { l, err = net.Listen("tcp", ":8088"); return err }); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	const held = "{port: 8088, publish: Cluster}"
	contains(t, "warnings", apply(0, web(held+", ")), "keeps port 80")
	explains("service/web", "holds TCP port 8088")
	if a, err := get(w.hostHTTP, "http://127.0.0.1"); a.code != http.StatusOK {
		t.Errorf("with a second port the route answers %v, %v", a, err)
	}

	contains(t, "dry run", apply(1, service("rival", image+"ports: ["+held+"]"), "--dry-run"), "taken by Service/web")
	contains(t, "dry run", w.try("delete", "service/web", "--dry-run").err, "answers 503")
	contains(t, "refusal", apply(1, secret("other")), "would lose the key password, which service/web needs")
	w.Ctl("patch", "secret/db", "-p", `{"spec": {"keys": null, "stringData": {"other": "x"}}}`)
	explains("service/web", "secret db has no key password")
	explains("service/web", "secret/db, which it uses, was changed")

	apply(0, service("crash", image+"args: [-nonsense]"))
	explains("service/crash", "crash-1-1 wrote: ")
	explains("service/crash", "its restart is due at")

	dir := t.TempDir()
	media := service("media", image+"mounts: [{path: /data, hostPath: "+dir+"}]")
	contains(t, "failure", apply(3, media, "--wait"), "node n1 does not allow hostPath "+dir)
	contains(t, "failure", w.try("run", "--rm", "-v", dir+":/data", "warren.io/hello:1").err, "does not allow hostPath")
	w.terminate()
	w.start("--allow-host-path", dir)
	w.ready()
	w.awaitTask("media", "runs", ready)
}
