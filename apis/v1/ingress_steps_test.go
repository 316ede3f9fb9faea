package v1

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
)

// checkIngressProblem wants a problem with some text, or none for "".
func checkIngressProblem(t *testing.T, text, want string) {
	t.Helper()
	var spec IngressSpec
	in := json.NewDecoder(strings.NewReader(text))
	in.DisallowUnknownFields()
	if err := in.Decode(&spec); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	var p meta.Problems
	spec.Default()
	spec.Validate(&p, "spec")
	if err := p.Err(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%s: got %v, want %q", text, err, want)
	}
}

func TestIngressClientNetworks(t *testing.T) {
	for field, format := range map[string]string{
		"spec.trustedProxies[1]: ":           `{"rules": [{"service": "web"}], "trustedProxies": ["::1", %q]}`,
		"spec.rules[0].allow.addresses[1]: ": `{"rules": [{"service": "web", "allow": {"addresses": ["::1", %q]}}]}`,
	} {
		for _, text := range []string{"192.0.2.1", "192.0.2.1/24", "0.0.0.0/0", "2001:db8::/32", "::ffff:192.0.2.0/120"} {
			checkIngressProblem(t, fmt.Sprintf(format, text), "")
		}
		for _, text := range []string{
			"", "*", "shop.test", "192.0.2", "192.0.2.01", " 192.0.2.1", "192.0.2.1:80", "192.0.2.0/33",
			"192.0.2.1,192.0.2.2", "192.0.2.1-192.0.2.9", "[2001:db8::1]", "fe80::1%eth0", "::ffff:192.0.2.0/24",
		} {
			checkIngressProblem(t, fmt.Sprintf(format, text), field)
		}
	}
}

func TestIngressStepValues(t *testing.T) {
	for _, c := range []struct{ step, fields, invalid string }{
		{"allow", ``, "addresses"},

		{"redirect", `"regex": "^http://(.*)", "to": "https://${1}", "status": 308`, ""},
		{"redirect", ``, "to"},
		{"redirect", `"to": "/a\n"`, "to"},
		{"redirect", `"to": "/", "status": 304`, "status"},
		{"redirect", `"to": "/", "regex": "(?!a)"`, "regex"},
		{"redirect", `"to": "/", "regex": "` + strings.Repeat("a", MaxIngressPath+1) + `"`, "regex"},

		{"basicAuth", `"secret": "staff", "key": ".htpasswd", "realm": "Büro \"1\"", "userHeader": "X-User"`, ""},
		{"basicAuth", ``, "secret"},
		{"basicAuth", `"secret": "shop/staff"`, "secret"},
		{"basicAuth", `"secret": "staff", "realm": "a\r"`, "realm"},
		{"basicAuth", `"secret": "staff", "userHeader": "X User"`, "userHeader"},

		{"forwardAuth", `"service": "login", "port": 9091, "path": "/verify?a=b", "signIn": "/in?rd={url}"`, ""},
		{"forwardAuth", ``, "service"},
		{"forwardAuth", `"service": "login:9091"`, "service"},
		{"forwardAuth", `"service": "login", "port": -1`, "port"},
		{"forwardAuth", `"service": "login", "port": 65536`, "port"},
		{"forwardAuth", `"service": "login", "path": "verify"`, "path"},
		{"forwardAuth", `"service": "login", "path": "http://login/verify"`, "path"},
		{"forwardAuth", `"service": "login", "path": "/a b"`, "path"},
		{"forwardAuth", `"service": "login", "path": "/a#b"`, "path"},
		{"forwardAuth", `"service": "login", "path": "/%zz"`, "path"},
		{"forwardAuth", `"service": "login", "sendHeaders": ["Cookie", ""]`, "sendHeaders[1]"},
		{"forwardAuth", `"service": "login", "copyHeaders": ["A,B"]`, "copyHeaders[0]"},
		{"forwardAuth", `"service": "login", "copyHeaders": ["Content-Length"]`, "copyHeaders[0]"},
		{"forwardAuth", `"service": "login", "signIn": "/in\n"`, "signIn"},

		{"rewrite", `"stripPrefix": "/a/", "regex": "^/(.*)", "replacement": "/%20${1}", "addPrefix": "/b"`, ""},
		{"rewrite", `"stripPrefix": "api"`, "stripPrefix"},
		{"rewrite", `"stripPrefix": "/api/*"`, "stripPrefix"},
		{"rewrite", `"addPrefix": "/a/.."`, "addPrefix"},
		{"rewrite", `"regex": "("`, "regex"},
		{"rewrite", `"replacement": "/a"`, "regex"},
		{"rewrite", `"regex": "a", "replacement": "/a?b"`, "replacement"},
		{"rewrite", `"regex": "a", "replacement": "/100%"`, "replacement"},
		{"rewrite", `"regex": "a", "replacement": "/\n"`, "replacement"},

		{"requestHeaders", `"remove": ["Cookie"], "set": {"Host": "shop.test", "X-Empty": ""}`, ""},
		{"requestHeaders", `"remove": ["Cookie:"]`, "remove[0]"},
		{"requestHeaders", `"set": {"upgrade": "websocket"}`, "set.upgrade"},
		{"requestHeaders", `"set": {"X-A": "1", "x-a": "2"}`, "set.x-a"},
		{"responseHeaders", `"remove": ["Transfer-Encoding"]`, "remove[0]"},
		{"responseHeaders", `"set": {"X-Ä": "1"}`, "set.X-Ä"},
		{"responseHeaders", `"set": {"X-A": "1\r\n2"}`, "set.X-A"},

		{"stickyCookie", `"name": "task", "path": "/a", "maxAge": "1h", "sameSite": "Lax"`, ""},
		{"stickyCookie", ``, "name"},
		{"stickyCookie", `"name": "a=b"`, "name"},
		{"stickyCookie", `"name": "task", "path": "a"`, "path"},
		{"stickyCookie", `"name": "task", "path": "/a;b"`, "path"},
		{"stickyCookie", `"name": "task", "path": "/büro"`, "path"},
		{"stickyCookie", `"name": "task", "maxAge": "500ms"`, "maxAge"},
		{"stickyCookie", `"name": "task", "sameSite": "lax"`, "sameSite"},
	} {
		want := ""
		if c.invalid != "" {
			want = "spec.rules[0]." + c.step + "." + c.invalid + ": "
		}
		checkIngressProblem(t, fmt.Sprintf(`{"rules": [{"service": "web", %q: {%s}}]}`, c.step, c.fields), want)
	}
}
