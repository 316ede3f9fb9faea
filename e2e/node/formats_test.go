//go:build e2e

package node

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// shopFiles are a Compose project with files beside it, manifests of Kubernetes in two files, and a site that changes both.
func shopFiles() map[string]string {
	return map[string]string{
		"base/renovate.json":  "{}\n",
		"base/shop/.env":      "SITE=nowhere\n",
		"base/shop/web.env":   "FROM=env_file\n",
		"base/shop/conf/motd": "first\n",
		"base/shop/compose.yaml": `services:
  web:
    extends: {file: .common.yaml, service: hello}
    command: [-rows, /data/rows, -follow, /conf/motd]
    env_file: web.env
    environment: {SITE: $SITE}
    volumes: ["data:/data", "./conf:/conf:ro"]
volumes: {data: }
`,
		"base/shop/.common.yaml": "services: {hello: {image: 'warren.io/hello:1', restart: always}}\n",
		"base/k8s/deployment.yaml": `apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  selector: {matchLabels: {app: api}}
  template:
    metadata: {labels: {app: api}}
    spec:
      containers: [{name: api, image: "warren.io/hello:1"}]
`,
		"base/k8s/service.yaml": "apiVersion: v1\nkind: Service\nmetadata: {name: api}\n" +
			"spec: {type: NodePort, selector: {app: api}, ports: [{port: 8080, nodePort: 30080}]}\n",
		"site.env": "SITE=north\n",
		"api.yaml": "kind: Deployment\nmetadata: {name: api}\n" +
			"spec: {template: {spec: {containers: [{name: api, env: [{name: SITE, value: '${SITE}'}]}]}}}\n",
		"kustomization.yaml": "resources: [base]\nvalues: [site.env]\npatches: [{path: api.yaml}]\n",
	}
}

func writeAll(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		write(t, filepath.Join(dir, name), text)
	}
}

// wayIn brings the files of a directory to a node as a set. bring is called after each change, and refusal returns why that was refused.
type wayIn struct {
	dir, set string
	bring    func()
	refusal  func() string
}

// checkWayIn follows a shop from its first files over a change and a damaged file to its removal.
func checkWayIn(w *harness.Node, way wayIn) {
	t := w.T
	motd := func(text string) {
		w.AwaitOutput(regexp.QuoteMeta(text), "logs", "service/shop-web")
	}
	way.bring()
	w.Await("both formats run", func() bool { return runsExactly(w, "shop-web", "api") })
	web := w.AwaitTask("shop-web", "runs", ready)
	contains(t, "the project's variables", strings.Join(visit(w, web).Env, " "), "SITE=north", "FROM=env_file")
	contains(t, "the patched variables", strings.Join(visit(w, w.AwaitTask("api", "runs", ready)).Env, " "), "SITE=north")
	w.Await("the port of the other file is published", func() bool { return strings.HasPrefix(answerAt(w, "127.0.0.1:30080"), "api-") })
	motd("first")
	if r := w.Try("diff", "-f", way.dir, "--set", way.set, "--prune"); r.Code != 0 {
		t.Errorf("a laptop makes other objects of the files: %+v", r)
	}
	contains(t, "the set", w.Ctl("get", "sets", "-o", "yaml"), "skipped files that are not manifests: base/renovate.json")
	addRow(w, web)

	write(t, filepath.Join(way.dir, "base/shop/conf/motd"), "second\n")
	way.bring()
	motd("second")

	write(t, filepath.Join(way.dir, "base/k8s/service.yaml"), "404: Not Found\n")
	way.bring()
	w.Await("the damaged file is refused", func() bool { return strings.Contains(way.refusal(), "service.yaml: is no longer a manifest") })
	if len(w.Service("api").Spec.Ports) != 1 {
		t.Error("the port of the damaged file is gone")
	}

	// The project goes, and comes back to its data.
	writeAll(t, way.dir, map[string]string{"base/.warrenignore": "shop\n", "base/a.yaml": service("a", image),
		"base/b.yaml": service("b", image), "base/k8s/service.yaml": shopFiles()["base/k8s/service.yaml"]})
	way.bring()
	w.Await("the project is pruned", func() bool { return runsExactly(w, "api", "a", "b") })
	if v := harness.First[v1.Volume](w, "volumes"); v.Metadata.Name != "shop-data" || !v.Metadata.Deleted.IsZero() {
		t.Errorf("its volume is %+v", v.Metadata)
	}
	write(t, filepath.Join(way.dir, "base/.warrenignore"), "# nothing\n")
	way.bring()
	w.Await("it has its row", func() bool { return countRows(w, w.AwaitTask("shop-web", "runs", ready)) == "1" })
}

func serveGit(w *harness.Node) *gittest.Server {
	l := w.Listen("127.0.0.1:0")
	return gittest.Serve(w.T, l)
}

func followWithPrune(w *harness.Node, repo *gittest.Server) {
	w.Apply("apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: login}\nspec: {stringData: {username: anna, password: secret}}\n---\n" +
		"apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: site}\nspec: {url: '" + repo.URL + "', prune: true, credentials: login}\n")
}

// acceptBundles returns the file with the key that may sign the bundle site.
func acceptBundles(w *harness.Node) string {
	key := filepath.Join(w.T.TempDir(), "key")
	harness.Local(w.T, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).Must()
	public, err := os.ReadFile(key + ".pub")
	if err != nil {
		w.T.Fatal(err)
	}
	w.Apply("apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: site}\nspec: {verify: ['" + strings.TrimSpace(string(public)) + "']}\n")
	return key
}

func TestFormatsFromGit(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	repo := serveGit(w)
	writeAll(t, repo.Work, shopFiles())
	repo.Commit(nil)
	followWithPrune(w, repo)
	checkWayIn(w, wayIn{dir: repo.Work, set: "git.site", refusal: func() string { return w.Ctl("gitops", "status") }, bring: func() {
		repo.Commit(nil)
		w.Ctl("gitops", "sync", "site")
	}})
}

func TestFormatsFromKiosk(t *testing.T) {
	t.Parallel()
	dir, w := t.TempDir(), harness.New(t).Add("a")
	write(t, filepath.Join(dir, "volume.yaml"), "# the first files come while the node runs\n")
	w.StartAlone("--manifests", dir)
	w.AwaitCtl("image", "import", artifacts.HelloTar)
	writeAll(t, dir, shopFiles())
	checkWayIn(w, wayIn{dir: dir, set: "manifests", bring: func() {}, refusal: func() string { _, why := w.Check("manifests"); return why }})
}

func TestFormatsFromBundle(t *testing.T) {
	t.Parallel()
	dir, w := t.TempDir(), startNode(t)
	key, file := acceptBundles(w), filepath.Join(t.TempDir(), "site.bundle")
	writeAll(t, dir, shopFiles())
	var last harness.Result
	number := 0
	checkWayIn(w, wayIn{dir: dir, set: "bundle.site", refusal: func() string { return last.Stderr }, bring: func() {
		number++
		w.Ctl("bundle", "create", "-f", dir, "--key", key, "--prune", "--allow-missing", "--number", strconv.Itoa(number), "-o", file)
		last = w.Try("bundle", "apply", file)
	}})
}
