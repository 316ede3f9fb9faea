package server

import (
	"net/http"
	"strings"
	"testing"
)

func TestHTTPWarnsOfSourceThatReverts(t *testing.T) {
	s := serve(t, admitting).site(t)
	const finding = `"reason":"RevertedBySource","object":{"kind":"Service","name":"web"},"message":"service/web comes from the directory`
	s.expect(t, []exchange{
		{"POST /v1/apply?set=manifests", asYAML, serviceYAML("web", "hello:1"), 200, `"findings":[]`},
		{"POST /v1/apply?set=shop", asYAML, serviceYAML("db", "hello:1"), 200, `"findings":[]`},
		{"POST /v1/check", asYAML, serviceYAML("web", "hello:1"), 200, `"findings":[]`},
		{"POST /v1/check", asYAML, serviceYAML("web", "hello:2"), 200, finding},
		{"POST /v1/apply?dryRun=All", asYAML, serviceYAML("web", "hello:2"), 200, finding},
		{"POST /v1/apply", asYAML, serviceYAML("web", "hello:2"), 200, finding},
		{"POST /v1/apply?set=manifests", asYAML, serviceYAML("web", "hello:3"), 200, `"findings":[]`},
	}...)
	for _, c := range []struct {
		method, name, format, body string
		warns                      bool
	}{
		{"PUT", "web", jsonType, webJSON, true},
		{"PUT", "web", jsonType, webJSON, false},
		{"PATCH", "web", mergePatchType, `{"spec":{"replicas":2}}`, true},
		{"PATCH", "web", applyPatchType, serviceYAML("web", "hello:4"), true},
		{"DELETE", "web", "", "", true},
		{"DELETE", "db", "", "", false},
	} {
		r, err := http.NewRequestWithContext(t.Context(), c.method, s.url+"/v1/services/"+c.name, strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", c.format)
		answer, err := s.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = answer.Body.Close()
		got := answer.Header.Get("Warning")
		if answer.StatusCode != http.StatusOK || strings.HasPrefix(got, `299 - "service/`+c.name+` comes from`) != c.warns {
			t.Errorf("%+v: status %d with the warning %q", c, answer.StatusCode, got)
		}
	}
}
