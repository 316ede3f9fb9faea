package ui

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/apply"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/cmd/warrenctl/internal/edit"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	api "warren.io/warren/runtime/api/server"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// deploySite is the page of a cluster in memory, in which nothing runs.
type deploySite struct {
	*server
	t   *testing.T
	mem store.Store
}

func newDeploySite(t *testing.T, hosts fake.API, objects ...meta.Object) *deploySite {
	mem := memstore.New()
	for _, o := range objects {
		if _, err := mem.Commit(t.Context(), store.CreateOp(o)); err != nil {
			t.Fatal(err)
		}
	}
	d := &deploySite{t: t, mem: mem}
	flags := ctltest.ServeSite(t, api.Config{Store: store.Admit(mem, v1.Kinds, time.Now), Hosts: hosts})
	d.server = newServer(&ctl.Program{Now: time.Now, Getenv: os.Getenv}, func(p *ctl.Program, ctx context.Context, args []string) int {
		p.GuardOutput()
		p.GlobalFlags = []string{"--server=" + flags.Server}
		app := &cli.App{Flags: ctl.GlobalFlags(), Commands: []*cli.Command{apply.Command(p), edit.DeleteCommand(p)},
			ExitErrHandler: func(*cli.Context, error) {}}
		args = slices.DeleteFunc(args, func(word string) bool { return word == "--wait" })
		return p.Finish(ctx, app.RunContext(ctx, append([]string{"warrenctl"}, args...)))
	})
	x := site.New(t.Context(), d.program, "north", flags, func() {})
	x.Use()
	ctltest.AwaitSite(t, "the first list", func() bool { return x.State().Snapshot != nil })
	d.sites = []*site.Site{x}
	return d
}

// filesOf returns a deployment to the project shop, given names and contents. The first file is applied.
func filesOf(files ...string) deployment {
	d := deployment{Site: "north", Project: "shop"}
	for f := range slices.Chunk(files, 2) {
		d.Files = append(d.Files, uploadedFile{Name: f[0], Data: []byte(f[1]), Apply: d.Files == nil})
	}
	return d
}

func post[T any](handler http.HandlerFunc, body T) *httptest.ResponseRecorder {
	data, _ := json.Marshal(body)
	w := httptest.NewRecorder()
	handler(w, httptest.NewRequest("POST", "/", bytes.NewReader(data)))
	return w
}

func (d *deploySite) preview(q deployment) (out deployPreview) {
	d.t.Helper()
	if w := post(d.serveDeployPreview, q); json.Unmarshal(w.Body.Bytes(), &out) != nil {
		d.t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	return out
}

func (d *deploySite) apply(q deployment) {
	d.t.Helper()
	shown := d.preview(q)
	q.Digest = shown.Digest
	if out := post(d.serveDeployRun, q).Body.String(); !strings.Contains(out, `"code":0`) {
		d.t.Fatalf("previewed %+v, and printed %s", shown, out)
	}
}

func (d *deploySite) stored() string {
	all, _, _ := d.mem.List(d.t.Context())
	text, _ := json.Marshal(all)
	for _, o := range all {
		if secret, ok := o.(*v1.Secret); ok {
			values, _ := v1.ValuesOf(secret)
			text = fmt.Appendf(text, "\n%s: %s", o.Key(), values)
		}
	}
	return string(text)
}

func webWith(keys string) string { return "services:\n  web:\n    image: a:1\n    " + keys + "\n" }

func TestUploadSeesNothingOfTheServer(t *testing.T) {
	const secret = "of-the-server"
	encrypted, err := os.ReadFile("../../../../manifests/examples/shops/sites/north/secrets.env")
	if err != nil {
		t.Fatal(err)
	}
	home := t.TempDir()
	for name, text := range map[string]string{".env": "LEAK=" + secret, "s.env": "LEAK=" + secret, "keys.txt": secret,
		"other.yaml": "services: {base: {image: " + secret + "}}"} {
		if err := os.WriteFile(filepath.Join(home, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(home)
	for name, value := range map[string]string{"HOME": home, "LEAK": secret, "COMPOSE_PROJECT_NAME": secret, "SOPS_AGE_KEY_FILE": home + "/keys.txt"} {
		t.Setenv(name, value)
	}
	remote := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a URL was fetched") }))
	defer remote.Close()
	refused := []string{
		webWith("environment: {A: '${HOME}'}"), webWith("environment: {A: '${LEAK}'}"), webWith("env_file: encrypted.env"),
		webWith("secrets: [s]") + "secrets: {s: {environment: LEAK}}", webWith("configs: [c]") + "configs: {c: {environment: LEAK}}",
		webWith("configs: [c]") + "configs: {c: {content: '${LEAK}'}}", webWith("volumes: ['~/s.env:/s:ro']"),
		webWith("volumes: ['./s.env:/s:ro']"), "include: ['" + remote.URL + "/other.yaml']\n" + webWith(""),
		webWith("extends: {service: base, file: '" + remote.URL + "/other.yaml'}"),
	}
	for _, dir := range []string{"./", "~/", home + "/", "../../.." + home + "/"} {
		refused = append(refused, "include: ['"+dir+"other.yaml']\n"+webWith(""), webWith("extends: {service: base, file: '"+dir+"other.yaml'}"),
			webWith("env_file: '"+dir+"s.env'"), webWith("label_file: '"+dir+"s.env'"),
			webWith("secrets: [s]")+"secrets: {s: {file: '"+dir+"s.env'}}", webWith("configs: [c]")+"configs: {c: {file: '"+dir+"s.env'}}",
			"{apiVersion: warren.io/v1, kind: Config, metadata: {name: c}, spec: {files: ['"+dir+"s.env']}}")
	}
	d := newDeploySite(t, fake.API{})
	check := func(text, shown string) {
		t.Helper()
		if strings.Contains(shown, secret) || strings.Contains(shown, home) && !strings.Contains(text, home) {
			t.Errorf("%s\nshows something of the server: %s", text, shown)
		}
	}
	for _, text := range refused {
		got := d.preview(filesOf("compose.yaml", text, "encrypted.env", string(encrypted)))
		if check(text, fmt.Sprint(got)); got.Digest != "" {
			t.Errorf("%s\nis accepted: %+v", text, got)
		}
		if strings.Contains(text, "encrypted.env") && !strings.Contains(fmt.Sprint(got), "no keys for SOPS") {
			t.Errorf("an encrypted file: %+v", got)
		}
	}
	for _, text := range []string{webWith("environment: [LEAK, HOME]"), webWith("environment: {A: '${LEAK:-x}', B: $PWD}"),
		webWith("volumes: ['.:/s']"), webWith("build: '~/x'"), webWith("volumes: ['" + home + "/s.env:/s:ro']")} {
		check(text, fmt.Sprint(d.preview(filesOf("compose.yaml", text))))
		d.apply(filesOf("compose.yaml", text))
		check(text, d.stored())
	}
}

func TestUploadedFilesAndVariablesAreUsed(t *testing.T) {
	d := newDeploySite(t, fake.API{})
	q := filesOf("compose.yaml", "include: [more/db.yaml]\n"+webWith("env_file: web.env\n    environment: {A: $A, B: $B}\n    secrets: [s]\n"+
		"    volumes: ['./app.ini:/app.ini:ro', 'data:/data']")+"secrets: {s: {environment: PASSWORD}}\nvolumes: {data: {}}",
		".env", "A=from-dotenv\nB=overridden", "web.env", "C=from-env-file", "app.ini", "from-a-bind", "more/db.yaml", "services: {db: {image: db:1}}")
	q.Variables = map[string]string{"B": "from-a-variable", "PASSWORD": "first-password"}
	d.apply(q)
	for _, want := range []string{"from-dotenv", "from-a-variable", "from-env-file", "from-a-bind", "shop-db"} {
		if !strings.Contains(d.stored(), want) {
			t.Errorf("%s is not in %s", want, d.stored())
		}
	}
	if public, _, _ := strings.Cut(d.stored(), "\n"); strings.Contains(public, "from-") {
		t.Errorf("a value of a variable or an uploaded file is outside the Secrets: %s", public)
	}
	if strings.Contains(d.stored(), "compose-project") {
		t.Errorf("the volume differs from that of warrenctl apply: %s", d.stored())
	}
	q.Variables["PASSWORD"] = "second-password"
	if got := fmt.Sprint(d.preview(q)); !strings.Contains(got, "~ secret/shop-s") || strings.Contains(got, "-password") {
		t.Errorf("want a changed secret without its values: %s", got)
	}
	d.apply(q)

	q = filesOf("compose.yaml", webWith(""))
	if got := fmt.Sprint(d.preview(q).Remarks); !strings.Contains(got, `keep running: shop-db; to delete them, check "Remove`) {
		t.Errorf("no orphans in %s", got)
	}
	q.Prune = true
	if got := d.preview(q).Diff; !strings.Contains(got, "- service/shop-db") || strings.Contains(got, "- volume") {
		t.Errorf("pruning shows %s", got)
	}
	d.apply(q)
}

func TestRemarksHaveTheirPlaces(t *testing.T) {
	const service = "apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: web}\nspec:\n  image: a:1\n"
	d := newDeploySite(t, fake.API{})
	for text, want := range map[string]remark{
		webWith("prots: [80]"):                                     {Line: 4},
		webWith("ports: [80\n    user: x"):                         {Line: 4},
		webWith("user: $WHO"):                                      {Line: 4, Variable: "WHO"},
		webWith("user: ${WHO:?say who}"):                           {Line: 4, Variable: "WHO"},
		webWith("secrets: [s]") + "secrets: {s: {environment: P}}": {Line: 5, Variable: "P"},
		service + "  replcias: 2":                                  {Line: 6},
		service + "  env: [{name: A, value: '${WHO}'}]":            {Line: 6, Variable: "WHO"},
	} {
		got := d.preview(filesOf("my stack.yaml", text)).Remarks
		if len(got) == 0 || (remark{File: got[0].File, Line: got[0].Line, Variable: got[0].Variable}) != (remark{"", "my stack.yaml", want.Line, want.Variable}) {
			t.Errorf("%s\ngot %+v, want %+v", text, got, want)
		}
	}
}

func TestOnlyWhatWasPreviewedIsApplied(t *testing.T) {
	d := newDeploySite(t, fake.API{})
	d.apply(filesOf("compose.yaml", webWith("user: '1'")))
	refuses := func(what string, q deployment) {
		t.Helper()
		before := d.stored()
		if out := post(d.serveDeployRun, q).Body.String(); !strings.Contains(out, errChanged.Error()) || d.stored() != before {
			t.Errorf("%s: printed %s", what, out)
		}
	}
	q, other := filesOf("compose.yaml", webWith("user: '2'")), filesOf("compose.yaml", webWith("user: '3'"))
	refuses("without a preview", q)
	before := d.stored()
	if q.Digest = d.preview(q).Digest; d.stored() != before {
		t.Error("the preview has changed something")
	}
	other.Digest = q.Digest
	refuses("other files", other)
	d.apply(other)
	refuses("after another change", q)

	q.Digest = d.preview(q).Digest
	o, _ := d.mem.Get(t.Context(), meta.Key{Kind: "Service", Name: "shop-web"})
	svc := o.Clone().(*v1.Service)
	svc.Status.Ready = 1
	if _, err := d.mem.Commit(t.Context(), store.UpdateOp(svc)); err != nil {
		t.Fatal(err)
	}
	if out := post(d.serveDeployRun, q).Body.String(); !strings.Contains(out, "shop-web configured") {
		t.Errorf("after a change of the status: %s", out)
	}
	refuses("twice", q)
}

func TestObjectsOfSourcesAreNotOverwritten(t *testing.T) {
	source, objects := meta.New[v1.GitSource]("shops"), []meta.Object{meta.New[v1.Bundle]("till")}
	source.Spec.URL, source.Spec.Ref, source.Spec.Path = "https://git.example/shops", "main", "north"
	for name, set := range map[string]string{"shop-web": "git.shops", "till": "bundle.till", "left": "git.gone"} {
		svc := meta.New[v1.Service](name)
		svc.Spec.Image, svc.Metadata.Labels = "old:1", map[string]string{v1.SetLabel: set}
		svc.SetDefaults()
		objects = append(objects, svc)
	}
	d := newDeploySite(t, fake.API{}, append(objects, source)...)
	for _, project := range []string{"", "shop"} {
		for name, want := range map[string]string{"shop-web": "https://git.example/shops, branch or tag main, path north", "till": "bundle till", "left": ""} {
			q := filesOf("a.yaml", "{apiVersion: warren.io/v1, kind: Service, metadata: {name: "+name+"}, spec: {image: 'a:1'}}")
			q.Project = project
			if got := d.preview(q); (got.Digest == "") != (want != "") || !strings.Contains(fmt.Sprint(got.Remarks), want) {
				t.Errorf("%s in project %q: %+v, want %q", name, project, got, want)
			}
		}
	}
}

func TestBadUploadsAreRefused(t *testing.T) {
	d := newDeploySite(t, fake.API{})
	r, w := httptest.NewRequest("POST", "/", iotest.ErrReader(io.ErrNoProgress)), httptest.NewRecorder()
	r.ContentLength = maxUploadBody + 1
	if d.serveDeployPreview(w, r); w.Code != http.StatusRequestEntityTooLarge || !strings.Contains(w.Body.String(), "200 files and 2Mi") {
		t.Errorf("a long request was read: %d %s", w.Code, w.Body)
	}
	endless := strings.NewReader(`{"site": "` + strings.Repeat("a", 2*maxUploadBody))
	r, w = httptest.NewRequest("POST", "/", io.MultiReader(endless)), httptest.NewRecorder()
	if d.serveDeployRun(w, r); w.Code != http.StatusRequestEntityTooLarge || endless.Len() == 0 {
		t.Errorf("a request without a length: %d %s", w.Code, w.Body)
	}
	for _, q := range []deployment{filesOf("a", strings.Repeat("a", maxUpload), "b", "b"), filesOf(make([]string, 2*maxUploadFiles+2)...)} {
		if w := post(d.serveDeployPreview, q); w.Code != http.StatusRequestEntityTooLarge {
			t.Errorf("%d files: %d %s", len(q.Files), w.Code, w.Body)
		}
	}
	bad := []deployment{filesOf(), filesOf("a", "", "a", ""), filesOf("a", "", "a/b", ""), filesOf("a/b", "", "a", ""),
		{Site: "north", Project: "git.shops", Files: filesOf("a", "").Files},
		{Site: "north", Project: "--prune", Files: filesOf("a", "").Files}, {Site: "north", Prune: true, Files: filesOf("a", "").Files}}
	for _, name := range []string{"", ".", "-", "--prune", "/etc/passwd", "../a", `a\b`, "a,b", "https://a", "a\nb"} {
		bad = append(bad, filesOf(name, webWith("")))
	}
	for _, q := range bad {
		if w := post(d.serveDeployPreview, q); w.Code != http.StatusBadRequest {
			t.Errorf("%+v: %d %s", q, w.Code, w.Body)
		}
	}
	bomb := "x-0: &a0 [a, a, a, a, a, a, a, a]\n"
	for i := 1; i < 30; i++ {
		bomb += fmt.Sprintf("x-%d: &a%[1]d [%s]\n", i, strings.Repeat(fmt.Sprintf("*a%d, ", i-1), 8))
	}
	for _, rest := range []string{webWith("command: *a29"), "apiVersion: warren.io/v1\nkind: Service\nspec: *a29",
		"apiVersion: apps/v1\nkind: Deployment\nspec: *a29"} {
		if got := d.preview(filesOf("a.yaml", bomb+rest)); got.Digest != "" || len(got.Remarks) == 0 || got.Remarks[0].File != "a.yaml" {
			t.Errorf("a bomb in %s: %+v", rest, got)
		}
	}
}

func TestUploadsTakeLittleMemory(t *testing.T) {
	d, configs := newDeploySite(t, fake.API{}), ""
	for i := range 30 {
		configs += fmt.Sprintf("---\n{apiVersion: warren.io/v1, kind: Config, metadata: {name: c%d}, spec: {files: [large]}}\n", i)
	}
	got := d.preview(filesOf("a.yaml", configs, "large", strings.Repeat("a", 400<<10)))
	if got.Digest != "" || !strings.Contains(fmt.Sprint(got.Remarks), "more than 8 MiB") {
		t.Errorf("one file in many objects: %.500v", fmt.Sprint(got))
	}

	var handler http.HandlerFunc
	served, refusal := 0, 0
	handler = d.fewUploads(func(http.ResponseWriter, *http.Request) {
		served++
		refusal = max(post(handler, "").Code, refusal)
	})
	for round := 1; round <= 2; round++ {
		if post(handler, ""); served != round*maxUploads || refusal != http.StatusTooManyRequests {
			t.Errorf("round %d: served %d, and then answered %d", round, served, refusal)
		}
	}
}

func TestRestartsOutlastTheBrowser(t *testing.T) {
	image, svc := meta.New[v1.ImageCopy]("a"), meta.New[v1.Service]("web")
	image.Spec.Name, image.Spec.Digest, image.Spec.Imported = "docker.io/shop/web:1", "sha256:new", true
	svc.Spec.Image, svc.Status.Image = "shop/web:1", v1.ServiceImage{Template: "x", Digest: "sha256:old"}
	svc.SetDefaults()
	d := newDeploySite(t, fake.API{}, image, svc)
	q := filesOf("a.yaml", "{apiVersion: warren.io/v1, kind: Service, spec: {image: 'shop/web:1'},\n"+
		"  metadata: {name: web, annotations: {images.warren.io/pull-policy: Always}}}")
	q.Digest = d.preview(q).Digest
	execute := d.execute
	d.execute = func(p *ctl.Program, ctx context.Context, args []string) int {
		ctx, leave := context.WithCancel(ctx)
		defer leave()
		p.Out = &ctl.LineWriter{Emit: func([]string) error { leave(); return nil }}
		return execute(p, ctx, args)
	}
	if out := post(d.serveDeployRun, q).Body.String(); !strings.Contains(d.stored(), v1.AnnotationRestartedAt) {
		t.Errorf("the service was not restarted: %s", out)
	}
}

func TestManifestsOfTheEditorChangeNothing(t *testing.T) {
	d := newDeploySite(t, fake.API{})
	d.apply(filesOf("compose.yaml", webWith("command: [sh, -c, 'echo $${HOME}']\n    ports: ['8080:80']\n    volumes: ['data:/d']")+"volumes: {data: {}}"))
	ctltest.AwaitSite(t, "the service", func() bool {
		_, exists := d.sites[0].State().Snapshot.Get(meta.Key{Kind: "Service", Name: "shop-web"})
		return exists
	})
	for _, of := range []string{"services/shop-web", "volumes/shop-data", "projects/shop"} {
		var start editorStart
		w := httptest.NewRecorder()
		if d.serveDeployStart(w, httptest.NewRequest("GET", "/?site=north&of="+of, nil)); json.Unmarshal(w.Body.Bytes(), &start) != nil {
			t.Fatalf("%s: %s", of, w.Body)
		}
		q := filesOf("manifest.yaml", start.Manifests)
		q.Project = ""
		if got := d.preview(q); got.Digest == "" || got.Diff != "" || len(got.Remarks) > 0 {
			t.Errorf("%s\nshows %+v", start.Manifests, got)
		}
	}
}
