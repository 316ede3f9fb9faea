//go:build e2e

package node

import (
	"net"
	"net/http"
	"strings"
	"testing"
)

// TestSaysItBeforehand checks that changes which would surprise later are reported when they are made.
func TestSaysItBeforehand(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	apply := func(code int, text string, flags ...string) string {
		t.Helper()
		r := w.Feed(text, append([]string{"apply", "-f", "-"}, flags...)...)
		if r.Code != code {
			t.Fatalf("exit code %d, want %d: %s%s", r.Code, code, r.Out, r.Stderr)
		}
		return r.Stderr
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
	if a := w.Visit("http://127.0.0.1"); a.Code != http.StatusOK {
		t.Errorf("with a second port the route answers %v, %v", a, a.Err)
	}

	contains(t, "dry run", apply(1, service("rival", image+"ports: ["+held+"]"), "--dry-run"), "taken by Service/web")
	contains(t, "dry run", w.Try("delete", "service/web", "--dry-run").Stderr, "answers 503")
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
	contains(t, "failure", w.Try("run", "--rm", "-v", dir+":/data", "warren.io/hello:1").Stderr, "does not allow hostPath")
	w.Terminate()
	w.StartAlone("--allow-host-path", dir)
	w.AwaitReady()
	w.AwaitTask("media", "runs", ready)
}
