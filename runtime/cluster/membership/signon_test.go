package membership

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/signon"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// unboundIDToken starts a provider, and returns an ID token of it that has no nonce, as after a login with a code.
func unboundIDToken(t *testing.T) (issuer, token string) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json") // one document is both the description and the keys
		fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%[1]q,"keys":[{"kty":"RSA","e":"AQAB","n":%q}]}`,
			"http://"+r.Host, encode(key.N.Bytes()))
	}))
	t.Cleanup(provider.Close)
	now := time.Now().Unix()
	claims := fmt.Appendf(nil, `{"iss":%q,"aud":"warren","sub":"ida","groups":["it"],"iat":%d,"exp":%d}`, provider.URL, now, now+600)
	signed := encode([]byte(`{"alg":"RS256"}`)) + "." + encode(claims)
	sum := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(rand.Reader, key, crypto.SHA256, sum[:])
	if err != nil {
		t.Fatal(err)
	}
	return provider.URL, signed + "." + encode(signature)
}

// managerWithSignOn returns a manager, and the login of an admin by single sign-on.
func managerWithSignOn(t *testing.T) (*Admission, rpc.LoginParams) {
	issuer, token := unboundIDToken(t)
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	cluster.Spec.SingleSignOn = &v1.SingleSignOn{
		Issuer: issuer, ClientID: "warren", AllowCodes: true, Groups: []v1.GroupRole{{Group: "it", Role: v1.RoleAdmin}},
	}
	s := store.NewDeferred("")
	s.Open(memstore.New())
	if _, err := s.Commit(t.Context(), store.CreateOp(cluster)); err != nil {
		t.Fatal(err)
	}
	member := &Member{Env: Env{Self: &Self{DataDir: t.TempDir()}}}
	manager := &Admission{Secrets: NewSecrets(member), store: s, audited: s, IDTokens: &signon.Verifier{}}
	request, err := pki.NewJoinRequest("user", "")
	if err != nil {
		t.Fatal(err)
	}
	csr, err := request.CSR()
	if err != nil {
		t.Fatal(err)
	}
	return manager, rpc.LoginParams{IDToken: token, CSR: csr}
}

func TestTokenOfASignOnHasItsLifetimeOrIsRefused(t *testing.T) {
	manager, login := managerWithSignOn(t)
	in, err := manager.Login(t.Context(), login)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(in.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	ctx := access.Caller{Name: in.User, User: true, Cert: cert}.Context(t.Context())
	for _, c := range []struct {
		asked rpc.TokenParams
		want  time.Duration // 0 for a refusal
	}{
		{rpc.TokenParams{Program: "ci", TTL: 365 * 24 * time.Hour}, 0},
		{rpc.TokenParams{Program: "ci"}, 0},
		{rpc.TokenParams{Program: "ci", TTL: time.Hour}, time.Hour},
		{rpc.TokenParams{TTL: 9 * time.Hour}, 0},
		{rpc.TokenParams{}, 8 * time.Hour},
	} {
		_, got, err := manager.authorAndTTL(ctx, c.asked)
		if got.Round(time.Hour) != c.want || errors.Is(err, store.ErrForbidden) != (c.want == 0) {
			t.Errorf("%+v: lifetime = %s, %v, want %s", c.asked, got, err, c.want)
		}
	}
}

func TestUnboundIDTokenIsRefusedThroughARelay(t *testing.T) {
	manager, params := managerWithSignOn(t)
	_, err := manager.Login(access.Caller{Relayed: true}.Context(t.Context()), params)
	if !errors.Is(err, store.ErrForbidden) || !strings.Contains(err.Error(), "left the nonce out") {
		t.Errorf("through a relay: error = %v, want a refusal for the missing nonce", err)
	}
	if in, err := manager.Login(t.Context(), params); err != nil || in.Role != string(v1.RoleAdmin) {
		t.Errorf("at the manager's own port: role %q, error = %v", in.Role, err)
	}
}
