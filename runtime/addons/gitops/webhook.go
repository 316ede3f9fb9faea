package gitops

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// maxHook is the maximum size of a webhook request, which may list all pushed commits.
const maxHook = 25 << 20

// errNoHook is also returned for missing sources, so that strangers cannot probe for names.
var errNoHook = fmt.Errorf("there is no such webhook: %w", store.ErrNotFound)

// webhookAttempts is how often a push is recorded while others write the same source.
const webhookAttempts = 6

// HandleWebhook handles a push event of a git server, and triggers a sync. The request has to prove knowledge of the key webhook in
// the source's credentials: GitHub, Gitea, Forgejo and Bitbucket sign with it, and GitLab sends it. The store in has to decrypt
// secrets.
func HandleWebhook(ctx context.Context, in, people store.Store, name string, header http.Header, body io.Reader) error {
	o, err := in.Get(ctx, meta.Key{Kind: v1.GitSourceKind.Name, Name: name})
	if errors.Is(err, store.ErrNotFound) || err == nil && o.(*v1.GitSource).Spec.Credentials == "" {
		return errNoHook
	} else if err != nil {
		return err
	}
	values, err := valuesOf(ctx, in, v1.SecretKind.Name, o.(*v1.GitSource).Spec.Credentials)
	secret := strings.TrimSpace(string(values["webhook"]))
	if err != nil || secret == "" {
		return errNoHook
	}
	if !sentBy(secret, header, body) {
		return fmt.Errorf("%w: the signature does not match the key webhook in the source's credentials", store.ErrForbidden)
	}
	ctx = store.WithAuthor(ctx, "webhook")
	return store.RetryOnConflict(webhookAttempts, func() error {
		o, err := people.Get(ctx, o.Key())
		if err != nil {
			return err
		}
		s := o.Clone().(*v1.GitSource)
		s.Metadata.Annotate(v1.AnnotationPushedAt, time.Now().UTC().Format(time.RFC3339Nano))
		_, err = people.Commit(ctx, store.UpdateOp(s))
		return err
	})
}

func sentBy(secret string, header http.Header, body io.Reader) bool {
	if token := header.Get("X-Gitlab-Token"); token != "" {
		return hmac.Equal([]byte(token), []byte(secret))
	}
	given := cmp.Or(header.Get("X-Hub-Signature-256"), header.Get("X-Hub-Signature"), header.Get("X-Forgejo-Signature"), header.Get("X-Gitea-Signature"))
	sum, err := hex.DecodeString(strings.TrimPrefix(given, "sha256="))
	if err != nil || len(sum) != sha256.Size {
		return false
	}
	h := hmac.New(sha256.New, []byte(secret))
	if n, err := io.Copy(h, io.LimitReader(body, maxHook+1)); err != nil || n > maxHook {
		return false
	}
	return hmac.Equal(h.Sum(nil), sum)
}
