package ui

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
	"warren.io/warren/runtime/host/fake"
)

func (d *deploySite) start(of string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	d.serveDeployStart(w, httptest.NewRequest("GET", "/?site=north&of="+of, nil))
	return w
}

// edit returns what the browser gets for the editor, and what it sends back if nothing is changed.
func (d *deploySite) edit(of string) (start editorStart, q deployment) {
	d.t.Helper()
	if w := d.start(of); json.Unmarshal(w.Body.Bytes(), &start) != nil {
		d.t.Fatalf("%s: %s", of, w.Body)
	}
	q = filesOf("manifest.yaml", start.Manifests)
	q.Project = ""
	for _, f := range start.Files {
		q.Files = append(q.Files, uploadedFile{Name: f.Name, Data: f.Data})
	}
	if got := d.preview(q); got.Digest == "" || got.Diff != "" {
		d.t.Fatalf("%s\nshows %+v", start.Manifests, got)
	}
	return start, q
}

func TestConfigOfAComposeFileIsMended(t *testing.T) {
	d := newDeploySite(t, fake.API{})
	d.apply(filesOf("compose.yaml", webWith("configs: [nginx, access]")+"configs: {nginx: {file: nginx.conf}, access: {file: site/.htaccess}}",
		"nginx.conf", "lisen ${PORT};\n", "site/.htaccess", "deny"))
	var svc meta.Object
	ctltest.AwaitSite(t, "the service", func() (exists bool) {
		svc, exists = d.sites[0].State().Snapshot.Get(meta.Key{Kind: "Service", Name: "shop-web"})
		return exists
	})
	d.edit("services/shop-web")
	for _, use := range v1.TemplateOf(svc).SourceUses() {
		if _, q := d.edit("configs/" + use.From.Name); string(q.Files[1].Data) == "lisen ${PORT};\n" {
			q.Files[1].Data = []byte("listen 80;\n")
			if got := d.preview(q); !strings.Contains(got.Diff, "listen 80;") {
				t.Errorf("the preview is %+v", got)
			}
			d.apply(q)
		}
	}
	if !strings.Contains(d.stored(), "listen 80;") {
		t.Errorf("the cluster has %s", d.stored())
	}
}

func TestOnlyTextOfConfigsIsEdited(t *testing.T) {
	mixed, fromGit := meta.New[v1.Config]("mixed"), meta.New[v1.Config]("from-git")
	for name, content := range map[string]string{".env": "not = a $variable", "empty": "", "large": strings.Repeat("a", maxEditedFile+1), "logo": "\xff\x00"} {
		mixed.Spec.Put(name, []byte(content))
	}
	fromGit.Metadata.Labels = map[string]string{v1.SetLabel: "git.shops"}
	d := newDeploySite(t, fake.API{}, mixed, fromGit, meta.New[v1.GitSource]("shops"), meta.New[v1.Secret]("password"))
	start, _ := d.edit("configs/mixed")
	for i, want := range []string{"", "", "larger than 256Ki", "not text"} {
		if got := start.Files[i]; (got.Refusal == "") != (want == "") || !strings.Contains(got.Refusal, want) {
			t.Errorf("%s: %q, want %q", got.Name, got.Refusal, want)
		}
	}
	for of, want := range map[string]string{"configs/from-git": "change it there", "configs/password": "not found", "secrets/password": "no manifest"} {
		if w := d.start(of); w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s", of, w.Code, w.Body)
		}
	}
}
