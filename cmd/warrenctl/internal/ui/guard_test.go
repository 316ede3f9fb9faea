package ui

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

// call sends a request with headers of the form "Name: value".
func call(s *server, method, target string, headers ...string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest(method, target, nil), httptest.NewRecorder()
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	s.handler().ServeHTTP(w, r)
	return w
}

func TestGuard(t *testing.T) {
	s := newServer(&ctl.Program{}, nil)
	const own, admitted = "http://127.0.0.1:7080", http.StatusBadRequest // the requests lack their parameters
	token := "Authorization: Bearer " + s.guard.token
	for _, route := range []string{"GET /-/page", "GET /-/logs", "POST /-/preview", "POST /-/run"} {
		method, path, _ := strings.Cut(route, " ")
		for _, c := range []struct {
			origin  string
			headers []string
			want    int
		}{
			{own, []string{token}, admitted},
			{own, []string{token, "Origin: " + own, "Sec-Fetch-Site: same-origin"}, admitted},
			{"http://localhost:9999", []string{token, "Origin: http://localhost:9999"}, admitted}, // through ssh -L
			{own, nil, http.StatusUnauthorized},
			{own, []string{"Authorization: Bearer "}, http.StatusUnauthorized},
			{own, []string{token + "x"}, http.StatusUnauthorized},
			{own, []string{"Cookie: token=" + s.guard.token}, http.StatusUnauthorized},
			{own, []string{token, "Origin: http://127.0.0.1:8080"}, http.StatusForbidden},
			{own, []string{token, "Origin: null"}, http.StatusForbidden},
			{own, []string{token, "Sec-Fetch-Site: same-site"}, http.StatusForbidden},
			{own, []string{token, "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document"}, http.StatusForbidden},
			{"http://rebound.test:7080", []string{token, "Origin: http://rebound.test:7080"}, http.StatusForbidden},
			{"http://localhost.rebound.test:7080", []string{token}, http.StatusForbidden},
		} {
			w := call(s, method, c.origin+path, c.headers...)
			if w.Code != c.want {
				t.Errorf("%s at %s with %q: %d, want %d", route, c.origin, c.headers, w.Code, c.want)
			}
			if h := w.Header(); h.Get("Content-Security-Policy") != contentSecurityPolicy || h.Get("Access-Control-Allow-Origin") != "" {
				t.Errorf("%s at %s with %q: headers %v", route, c.origin, c.headers, h)
			}
		}
	}
	if w := call(s, "GET", own+"/north/nodes", "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document"); w.Code != http.StatusOK || strings.Contains(w.Body.String(), s.guard.token) {
		t.Errorf("a link from elsewhere: %d %s", w.Code, w.Body)
	}
	if w := call(s, "GET", own+"/", "Sec-Fetch-Site: same-site", "Sec-Fetch-Dest: iframe"); w.Code != http.StatusForbidden {
		t.Errorf("a frame in another page: %d", w.Code)
	}
}

func TestCodeWorksOnce(t *testing.T) {
	s := newServer(&ctl.Program{}, nil)
	exchange := func(code string) string {
		return call(s, "POST", "http://localhost/-/token", "Authorization: Bearer "+code).Body.String()
	}
	if exchange("") == s.guard.token {
		t.Error("the empty code works when there is none")
	}
	code := s.guard.newCode()
	if exchange("wrong") == s.guard.token || exchange(code) != s.guard.token {
		t.Error("a wrong code works, or spoils the right one")
	}
	if exchange(code) == s.guard.token {
		t.Error("the code works twice")
	}
	code = s.guard.newCode()
	if s.guard.expires = time.Now().Add(-time.Second); exchange(code) == s.guard.token {
		t.Error("an expired code works")
	}
}
