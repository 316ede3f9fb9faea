package loader_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/runtime/manifest/loader"
)

func holds(t *testing.T, want string, pairs ...string) *loader.Result {
	t.Helper()
	r, err := loader.Read(t.Context(), loader.Options{FS: tree(pairs...), Name: "repo", Recursive: true}, ".")
	if got := summary(t, r, err); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	for _, name := range r.Others {
		if slices.Contains(r.Manifests, name) { // a source would refuse its next revision
			t.Errorf("%s is a manifest, and is none", name)
		}
	}
	return r
}

func TestExtendedProjectStays(t *testing.T) {
	const db = "services: {db: {image: db}}"
	holds(t, "Service/a-db db\nService/b-copy db\n",
		"a/compose.yaml", db, "b/compose.yaml", "services: {copy: {extends: {file: ../a/compose.yaml, service: db}}}")
	holds(t, "Service/b-copy db\n", "common.yaml", db, "b/compose.yaml", "services: {copy: {extends: {file: ../common.yaml, service: db}}}")
}

func TestPatchInSearchedDirectory(t *testing.T) {
	holds(t, "Service/shop-db db A=b\n", "patches/a.yaml", "services: {db: {environment: {A: b}}}",
		"site/Kustomization", "resources: [shop]\npatches: [{path: ../patches/a.yaml}]", "site/shop/compose.yaml", "services: {db: {image: db}}")
}

func TestManifestsMayHaveAnyName(t *testing.T) {
	holds(t, "Service/a web:1\nService/b web:1\n", "compose.yaml", service("a"), "kustomization.yaml", service("b"))
}

func TestManifestsThatEndInTxt(t *testing.T) {
	const shop = "services: {db: {image: db}}"
	for name, text := range map[string]string{"b.YAML.txt": service("b"), "shop/compose.yaml.TXT": shop, "kustomization.yaml.txt": "resources: [a.yaml]"} {
		refuses(t, tree("a.yaml", service("a"), name, text), name+": is not read, since its name ends in .txt")
		holds(t, "Service/a web:1\n", "a.yaml", service("a"), name, text, ".warrenignore", name)
	}
	holds(t, "Service/a web:1\n", "a.yaml", service("a"), "sample.json.txt", `{"color": "red"}`)
}

func TestComposeFileInEnv(t *testing.T) {
	files := []string{"shop/compose.yaml", "services: {db: {image: db}}", "shop/compose.override.yaml", "services: {db: {image: debug}}",
		"shop/prod.yaml", "services: {db: {environment: {A: b}}}", "shop/more/compose.yaml", "services: {web: {image: web}}", "shop/.env"}
	with := func(env string) []string { return slices.Concat(files, []string{env}) }
	const want = "Service/shop-db db A=b\nService/shop-web web\nskipped: shop/compose.override.yaml\n"
	holds(t, want, with("COMPOSE_FILE=compose.yaml:./prod.yaml:more/compose.yaml")...)
	holds(t, want, with("COMPOSE_PATH_SEPARATOR=;\nCOMPOSE_FILE=compose.yaml;prod.yaml;more/compose.yaml")...)
	refuses(t, tree(with("COMPOSE_FILE=compose.yaml:gone.yaml")...), "shop/.env: COMPOSE_FILE: gone.yaml: file does not exist")
	refuses(t, tree(with("COMPOSE_FILE=more/compose.yaml")...), "has to be in the same directory")
}

func TestComposeNamedWithManifests(t *testing.T) {
	files := tree("compose.yaml", "services: {db: {image: db}}", "prod.yaml", "services: {db: {image: prod}}", "name.yaml", "name: shop",
		"a.yaml", service("a"), "more/b.yaml", service("b"), "cut.yaml", "kind: Service\nspec: {image")
	r, err := loader.Read(t.Context(), loader.Options{FS: files}, "a.yaml", "compose.yaml", "more", "prod.yaml", "name.yaml")
	if got := summary(t, r, err); got != "Service/a web:1\nService/b web:1\nService/shop-db prod\n" || len(r.Project.Objects) != 1 {
		t.Errorf("got\n%s", got)
	}
	for _, name := range []string{"cut.yaml", "gone.yaml"} {
		_, err := loader.Read(t.Context(), loader.Options{FS: files}, "compose.yaml", name)
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("with %s: %v", name, err)
		}
	}
}

func TestPrivateKeysAreSecrets(t *testing.T) {
	const project = "services: {web: {image: web, volumes: ['./a:/a:ro']}}"
	begin := func(kind string) string { return "-----BEGIN " + kind + "-----" }
	for content, want := range map[string]string{
		begin("PRIVATE KEY") + "\nAAAA":                                "Secret",
		"a certificate\r\n" + begin("RSA PRIVATE KEY") + "\r\nAAAA":    "Secret",
		begin("PGP PRIVATE KEY BLOCK") + "\n\nAAAA":                    "Secret",
		begin("OpenVPN Static key V1") + "\n0000":                      "Secret",
		`{"private_key": "` + begin("PRIVATE KEY") + `\nAAAA"}`:        "Secret",
		"AGE-SECRET-KEY-1" + strings.Repeat("A", 58):                   "Secret",
		"[Interface]\nPrivateKey = " + strings.Repeat("A", 43) + "=\n": "Secret",
		begin("PUBLIC KEY") + "\nAAAA":                                 "Config",
		"grep -- '" + begin("PRIVATE KEY") + "' $1":                    "Config",
	} {
		r, err := loader.Read(t.Context(), loader.Options{FS: tree("compose.yaml", project, "a", content)}, ".")
		if all := r.Objects(); err != nil || len(all) != 2 || all[0].Key().Kind != want {
			t.Errorf("%q is no %s:\n%s", content, want, summary(t, r, err))
		}
	}
}

func TestValuesKeepTheirDollars(t *testing.T) {
	const generator = "secretGenerator: [{name: db, envs: [db.env]}]"
	holds(t, `Secret/db map["A":"pa$word #1" "B":"\"b\"" "C":""]`+"\n",
		"kustomization.yaml", generator, "db.env", "\ufeff# a\r\nA=pa$word #1\r\n B=\"b\"\nC=\n")
	refuses(t, tree("kustomization.yaml", generator, "db.env", "A=b\n404: Not Found"), "db.env: line 2 is not KEY=VALUE")

	base := []string{"kustomization.yaml", "resources: [a.yaml]\nvalues: [a.env]", "a.yaml", strings.Replace(service("a"), "web:1", "${A}", 1),
		"a.env", "A=web:$TAG"}
	refuses(t, tree(base...), "a.env: $TAG is not set")
	r, err := loader.Read(t.Context(), loader.Options{FS: tree(base...), Values: map[string]string{"TAG": "2"}}, ".")
	if got := summary(t, r, err); got != "Service/a web:2\n" {
		t.Errorf("with a value of the source: %s", got)
	}
}

func TestPatchesOfKubernetes(t *testing.T) {
	pod := func(namespace, spec string) string {
		return "apiVersion: v1\nkind: Pod\nmetadata: {name: a" + namespace + "}\nspec: " + spec + "\n"
	}
	const site, spec = "resources: [a.yaml]\npatches: [{path: b.yaml}]", "{containers: [{name: c, image: web, env: [{name: A, value: b}]}]}"
	patch := pod("", "{containers: [{name: c, image: other, env: []}]}")
	holds(t, "Service/a other A=b\n", "kustomization.yaml", site, "a.yaml", pod("", spec), "b.yaml", patch)
	both := pod(", namespace: prod", spec) + "---\n" + pod(", namespace: staging", spec)
	refuses(t, tree("kustomization.yaml", site, "a.yaml", both, "b.yaml", patch), "more than one Pod a")
}

func TestEmptyEnvFilesAreListed(t *testing.T) {
	r := holds(t, "Service/repo-web web\n", ".env", "", "web.env", "", "unused.env", "",
		"compose.yaml", "services: {web: {image: web, env_file: web.env}, till: {image: till, profiles: [till]}}")
	if !slices.Equal(r.Empty, []string{".env", "web.env"}) {
		t.Errorf("a kiosk would not prune because of %v", r.Empty)
	}
}

func TestBrokenLinkIsListed(t *testing.T) {
	holds(t, "Service/a web:1\nskipped: base.d\n", "a.yaml", service("a"), "base.d", "-> .gone")
	if r := holds(t, "Service/a web:1\n", ".base/a.yaml", service("a"), "base.d", "-> .base"); !slices.Equal(r.Links, []string{"base.d"}) {
		t.Errorf("links: %v", r.Links)
	}
}

func TestRulesAboveNeedARepository(t *testing.T) {
	top := t.TempDir()
	if err := os.CopyFS(top, tree(loader.IgnoreFile, "b.yaml", "site/a.yaml", service("a"), "site/b.yaml", service("b"))); err != nil {
		t.Fatal(err)
	}
	for dir := top; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, ".git")); err == nil {
			t.Skip("temporary directories are in a repository")
		}
	}
	for _, want := range []int{2, 1} {
		if r, err := loader.Read(t.Context(), loader.Options{}, filepath.Join(top, "site")); err != nil || len(r.Documents) != want {
			t.Errorf("want %d objects, got\n%s", want, summary(t, r, err))
		}
		if err := os.MkdirAll(filepath.Join(top, ".git"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
}

func TestMissingDirectory(t *testing.T) {
	const reader = "services:\n  web: {image: web, volumes: ['./site:/site:ro']}\n"
	refuses(t, tree("compose.yaml", reader), "there is no directory site")
	holds(t, "Volume/repo-dir-site of repo\nService/repo-web web /site\n",
		"compose.yaml", reader+"  certs: {image: certs, profiles: [renew], volumes: ['./site:/etc/certs']}")
	sameInBundle(t, ".", holds(t, "Secret/repo-dir-site map[]\nService/repo-web web /site\n", "compose.yaml", reader, "site/.gitkeep", ""))

	dir := filepath.Join(t.TempDir(), "shop")
	if err := os.CopyFS(dir, tree("compose.yaml", reader)); err != nil {
		t.Fatal(err)
	}
	r, err := loader.Read(t.Context(), loader.Options{}, dir)
	if err != nil || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0].Reason, "there is no site") {
		t.Errorf("on a laptop: %v, %v", r.Warnings, err)
	}
}

func TestSeveralSitesAtOnce(t *testing.T) {
	const site = "resources: [../../base]\n"
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {containers: [{name: c, image: web}]}\n"
	bases := map[string]string{"base/a.yaml": service("a"), "base/k8s.yaml": pod, "base/compose.yaml": "services: {db: {image: db}}"}
	for name, text := range bases {
		base := []string{name, text, "sites/north/kustomization.yaml", site}
		holds(t, name+": is read on its own, and sites/north also includes it; name one site\n", base...)
		holds(t, name+": sites/north and sites/south both include this; name one site\n",
			append(base, "sites/south/kustomization.yaml", site)...)
	}
	holds(t, "Service/a web\nService/north-a web\n", "base/k8s.yaml", pod, "sites/north/kustomization.yaml", site+"namespace: north")
}

func TestImageThatMatchesNothing(t *testing.T) {
	r := holds(t, "Service/a web:1\nService/shop-db db:2\n", "a.yaml", service("a"), "shop/compose.yaml", "services: {db: {image: db}}",
		"kustomization.yaml",
		"resources: [a.yaml, shop]\nimages: [{name: web, newTag: '1'}, {name: db, newTag: '2'}, {name: wbe, newTag: '2'}]")
	if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0].String(), "nothing among the resources has the image wbe") {
		t.Errorf("warnings: %v", r.Warnings)
	}
}

func TestUnreadableValues(t *testing.T) {
	holds(t, "b.env: file does not exist\n", "kustomization.yaml", "resources: [a.yaml]\nvalues: [a.env, b.env]", "a.env", "A=b",
		"a.yaml", strings.Replace(service("a"), "web:1", "${B}", 1))
}
