package signon

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestUserName(t *testing.T) {
	for name, want := range map[string]string{
		"Anna.B@Example.com":    "anna.b-at-example.com-",
		"admin":                 "admin-",
		"token/ci (admin)":      "token-ci-admin-",
		"李":                     "user-",
		"-.x.-":                 "x-",
		strings.Repeat("a", 99): strings.Repeat("a", 50) + "-",
	} {
		got := UserName(v1.SignOnSession{Name: name, Subject: "1"})
		if !strings.HasPrefix(got, want) || meta.CheckName(got) != "" {
			t.Errorf("%q is called %q, want a valid name that begins with %q", name, got, want)
		}
		if got == UserName(v1.SignOnSession{Name: name, Subject: "2"}) {
			t.Errorf("two people called %q have one name", name)
		}
	}
}

type unreached struct{ t *testing.T }

func (u unreached) RoundTrip(r *http.Request) (*http.Response, error) {
	u.t.Errorf("a request for %s was sent", r.URL)
	return nil, http.ErrNotSupported
}

func TestNothingIsFetchedWithoutTLS(t *testing.T) {
	request := httptest.NewRequest(http.MethodGet, "http://keys.invalid/jwks", nil)
	if _, err := (transport{next: unreached{t}}).RoundTrip(request); err == nil { //nolint:bodyclose // there is no answer
		t.Error("no error")
	}
}
