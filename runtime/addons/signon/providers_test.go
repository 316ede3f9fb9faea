package signon

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/oauth2"

	v1 "warren.io/warren/apis/v1"
)

// habits imitates what some providers do, and oidc-provider does not.
type habits struct {
	*v1.SingleSignOn
	key      ed25519.PrivateKey
	redeemed atomic.Bool
}

var encode = base64.RawURLEncoding.EncodeToString

func newHabits(t *testing.T) *habits {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	h := &habits{SingleSignOn: &v1.SingleSignOn{Issuer: server.URL, ClientID: "warren", AllowCodes: true}, key: key}
	answer := func(path string, body func(*http.Request) string) {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, body(r))
		})
	}
	answer("/.well-known/openid-configuration", func(*http.Request) string {
		return fmt.Sprintf(`{"issuer":"%s","authorization_endpoint":"%[1]s/auth","token_endpoint":"%[1]s/token","jwks_uri":"%[1]s/keys",
			"device_authorization_endpoint":"%[1]s/device","id_token_signing_alg_values_supported":["EdDSA"]}`, server.URL)
	})
	answer("/keys", func(*http.Request) string {
		return fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","alg":"EdDSA","x":%q}]}`, encode(public))
	})
	answer("/device", func(r *http.Request) string {
		return fmt.Sprintf(`{"device_code":%q,"interval":1}`, r.FormValue("code_challenge_method")+r.FormValue("code_challenge"))
	})
	answer("/token", func(r *http.Request) string {
		h.redeemed.Store(true)
		if r.FormValue("device_code") != "S256"+oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) {
			return `{"error":"invalid_grant"}`
		}
		return fmt.Sprintf(`{"access_token":"a","id_token":%q}`, h.token(time.Now(), ""))
	})
	return h
}

func (h *habits) token(issued time.Time, tenant string) string {
	claims, _ := json.Marshal(map[string]any{"iss": h.Issuer, "aud": h.ClientID, "sub": "1", "groups": []string{"staff"},
		"iat": issued.Unix(), "exp": issued.Add(time.Hour).Unix(), "tid": tenant})
	text := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(claims)
	return text + "." + encode(ed25519.Sign(h.key, []byte(text)))
}

func TestCodeWithPKCEAsKeycloakDemands(t *testing.T) {
	t.Parallel()
	flow := Flow{Provider: newHabits(t).SingleSignOn, ShowCode: func(string, string) {}}
	if _, err := flow.Run(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestCodeWithTokenThatEntraIDHasBackdated(t *testing.T) {
	t.Parallel()
	h, now := newHabits(t), time.Now()
	for _, c := range []struct {
		tenant string
		age    time.Duration
		want   bool
	}{{"t", 6 * time.Minute, true}, {"t", 11 * time.Minute, false}, {"", 6 * time.Minute, false}} {
		_, err := new(Verifier).Verify(t.Context(), h.SingleSignOn, h.token(now.Add(-c.age), c.tenant), "a1", now)
		if (err == nil) != c.want {
			t.Errorf("%+v: error = %v", c, err)
		}
	}
}

func TestCodeOfAnotherIssuerIsNotPassedOn(t *testing.T) {
	t.Parallel()
	h := newHabits(t)
	var page *url.URL
	_, err := Flow{
		Provider: h.SingleSignOn, ShowPage: func(address string) { page, _ = url.Parse(address) },
		ReadRedirect: func() string { return "/callback?code=c&iss=https://other.invalid&state=" + page.Query().Get("state") },
	}.Run(t.Context())
	if h.redeemed.Load() || !strings.Contains(fmt.Sprint(err), "another provider") {
		t.Errorf("the code was sent: %t; error = %v", h.redeemed.Load(), err)
	}
}
