package relay

import (
	"encoding/json"
	"strings"
	"testing"
)

// TestWireFormat has messages as release 0.2.2 sends them. They must never change.
func TestWireFormat(t *testing.T) {
	for text, into := range map[string]any{
		`{"site":"s","secret":"x","store":"1","revision":2}`:                      new(Hello),
		`{"quorum":true,"spare":true,"summary":{}}`:                               new(Report),
		`{"users":[{"name":"a","key":"k","admin":true,"proof":"p","grant":"g"}]}`: new(UserList),
		`{"secret":"x","name":"a","proof":"p"}`:                                   new(LoginRequest),
		`{"admin":true}`:                                                          new(InviteRequest),
		`{"grant":"g"}`:                                                           new(GrantRequest),
		`{"replace":true}`:                                                        new(AddSiteRequest),
		`{"secret":"x","address":"a:1"}`:                                          new(TokenResponse),
		`{"reason":"Silent","message":"m"}`:                                       new(Error),
		`{"sites":[{"name":"s","state":"Connected","lastContact":"2026-01-01T00:00:00Z","summary":1,` +
			`"links":[{"node":"a","twin":true,"from":"::1","quorum":true}]}]}`: new(SiteList),
	} {
		err := json.Unmarshal([]byte(text), into)
		if got, _ := json.Marshal(into); string(got) != text {
			t.Errorf("%s has become %s (%v)", text, got, err)
		}
	}
	names := strings.Join([]string{LinkProtocol, StreamProtocol, ReportsPath, StreamPath, FromHeader}, " ")
	if names != "warren-link/1 warren-stream/1 /v1/reports /v1/stream Warren-From" {
		t.Errorf("names = %s", names)
	}
}

func TestReporterSendsOnlyValidChanges(t *testing.T) {
	var r Reporter
	r.SetSummary([]byte("{}"))
	_, changed := r.current()
	r.SetSummary([]byte("{\n}"))
	r.SetQuorum(false)
	for _, bad := range []string{"{", strings.Repeat("1", MaxSummary+1)} {
		if r.SetSummary([]byte(bad)) == nil {
			t.Errorf("%.10s was accepted", bad)
		}
	}
	select {
	case <-changed:
		t.Error("a report was sent")
	default:
	}
}
