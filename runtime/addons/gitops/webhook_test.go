package gitops

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func TestHook(t *testing.T) {
	open, mute := meta.New[v1.GitSource]("site"), meta.New[v1.GitSource]("mute")
	open.Spec.Credentials, open.Spec.URL = "login", "https://git.example.org/site.git"
	login := meta.New[v1.Secret]("login")
	login.Spec.Content.Plain = v1.NewContent(v1.Values{"webhook": []byte("abc\n")}).Encode()
	in := memstore.New(open, mute, login)
	const body = `{"ref":"refs/heads/main"}`
	h := hmac.New(sha256.New, []byte("abc"))
	h.Write([]byte(body))
	sum := hex.EncodeToString(h.Sum(nil))
	for what, c := range map[string]struct {
		name, header, value, body string
		want                      error
	}{
		"GitHub":        {"site", "X-Hub-Signature-256", "sha256=" + sum, body, nil},
		"Gitea":         {"site", "X-Gitea-Signature", sum, body, nil},
		"GitLab":        {"site", "X-Gitlab-Token", "abc", body, nil},
		"another token": {"site", "X-Gitlab-Token", "abd", body, store.ErrForbidden},
		"another text":  {"site", "X-Hub-Signature-256", "sha256=" + sum, body + " ", store.ErrForbidden},
		"no signature":  {"site", "X", "", body, store.ErrForbidden},
		"no hook":       {"mute", "X-Gitlab-Token", "", body, store.ErrNotFound},
		"no source":     {"none", "X-Gitlab-Token", "abc", body, store.ErrNotFound},
	} {
		before := syncAt(t, in)
		err := HandleWebhook(t.Context(), in, store.Admit(in, v1.Kinds, time.Now), c.name, http.Header{c.header: {c.value}}, strings.NewReader(c.body))
		if !errors.Is(err, c.want) || (syncAt(t, in) != before) != (c.want == nil) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func syncAt(t *testing.T, in store.Store) string {
	t.Helper()
	o, err := in.Get(t.Context(), meta.Key{Kind: "GitSource", Name: "site"})
	if err != nil {
		t.Fatal(err)
	}
	return o.Meta().Annotations[v1.AnnotationPushedAt]
}
