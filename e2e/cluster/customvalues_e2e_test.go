//go:build e2e

package cluster

import (
	"bufio"
	"crypto/tls"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

func TestTechnicianAndCustomObjects(t *testing.T) {
	t.Parallel()
	c, kiosk := harness.New(t), t.TempDir()
	m := c.Add("m")
	m.StartManager("--manifests", kiosk)
	m.ImportImage(m)
	m.Apply(yamlObject("CustomResourceDefinition", "camera", "kind: Camera, columns: [{name: URL, field: spec.url}], "+
		"schema: {type: object, properties: {url: {type: string, pattern: '^rtsp:'}}}"))
	for _, version := range []string{"1", "2"} {
		m.Apply(yamlCamera("front", "url: 'rtsp:s3cr3t"+version+"'"))
	}
	if err := os.WriteFile(filepath.Join(kiosk, "a.yaml"), []byte(yamlCamera("back", "url: s3cr3t")), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Await("the refusal quotes the value", func() bool { return strings.Contains(m.Ctl("get", "sets,events", "-o", "yaml"), "s3cr3t") })

	if checks := m.Get("/readyz").Body; !strings.Contains(checks, "s3cr3t") {
		t.Errorf("an administrator does not see the refused value: %s", checks)
	}

	config := filepath.Join(t.TempDir(), "config.yaml")
	tom := func(stdin, command, want string) string {
		t.Helper()
		r := m.Feed(stdin, append([]string{"--config", config, "--context", "shop"}, strings.Fields(command)...)...)
		if !strings.Contains(r.Text(), want) || strings.Contains(r.Text(), "s3cr3t") {
			t.Errorf("%s: want %q and no value:\n%s%s", command, want, r.Out, r.Stderr)
		}
		return r.Out
	}
	tom("", "login "+m.APIAddress()+" --token "+m.Ctl("token", "create", "--role", "technician", "--user", "tom"), "technician")
	for command, want := range map[string]string{
		"get cameras": "(hidden)", "get customresources -o json": "(hidden)", "describe camera/front": "(hidden)",
		"why camera/front": "front", "get events": "spec.url changed", "get sets,events -o yaml": "(hidden)",
		"get all -o yaml": "(hidden)", "get setrevisions": "requires the role", "cluster status": "", "describe cluster": "",
	} {
		tom("", command, want)
	}
	tom("", "why set/manifests", "")
	tom("", "why node/m", "")
	seen := tom("", "get camera/front -o yaml", "(hidden)")
	tom(yamlCamera("front", "url: 'rtsp:other'"), "diff -f -", "")
	tom(yamlCamera("front", "url: 'rtsp:other'"), "apply -f -", "requires the role operator")
	tom(seen, "apply -f -", "")
	tom("", "label camera/front a=b", "requires the role operator")
	checkTechnicianByHTTP(t, m)
	if text := m.Ctl("get", "camera/front", "-o", "yaml"); !strings.Contains(text, "s3cr3t2") {
		t.Errorf("the technician has changed the object:\n%s", text)
	}
}

func checkTechnicianByHTTP(t *testing.T, m *harness.Node) {
	credential := strings.TrimSpace(m.Ctl("token", "create", "--role", "technician", "--program", "panel"))
	transport := &http.Transport{DialContext: m.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	client := http.Client{Transport: transport, Timeout: harness.Timeout}
	const merge, operations = "application/merge-patch+json", "application/json-patch+json"
	guess := func(url string) string { return `[{"op":"test","path":"/spec/url","value":"` + url + `"}]` }
	ask := func(method, path, contentType, body string) (code int, text string) {
		t.Helper()
		url := "https://" + m.APIAddress() + "/v1/" + path
		if strings.HasPrefix(path, "/") {
			url = "https://" + m.APIAddress() + path
		}
		r, _ := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
		r.Header.Set("Authorization", "Bearer "+credential)
		r.Header.Set("Content-Type", contentType)
		res, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		for lines := bufio.NewScanner(res.Body); lines.Scan(); {
			if text += lines.Text(); strings.Contains(path, "watch") && strings.Contains(text, "front") {
				break
			}
		}
		if strings.Contains(text, "s3cr3t") && !strings.Contains(body, "s3cr3t") {
			t.Errorf("%s %s has the value: %s", method, path, text)
		}
		return res.StatusCode, text
	}
	for _, path := range []string{"cameras", "cameras/front", "cameras/front/status", "customresources", "cameras?watch=true", "/readyz"} {
		if _, text := ask("GET", path, "", ""); !strings.Contains(text, "(hidden)") {
			t.Errorf("%s: %s", path, text)
		}
	}
	_, seen := ask("GET", "cameras/front", "", "")
	for _, write := range [][4]string{
		{"PUT", "cameras/front", "application/json", seen},
		{"PATCH", "cameras/front", merge, `{"metadata":{"labels":{"a":"b"}}}`},
		{"PATCH", "cameras/front?dryRun=All", merge, `{"spec":{"url":"rtsp:other"}}`},
		{"PATCH", "cameras/front/status", merge, `{"status":{"a":"b"}}`},
		{"POST", "apply?dryRun=All", "application/yaml", yamlCamera("front", "url: 'rtsp:other'")},
		{"DELETE", "cameras/front", "", ""},
	} {
		if code, text := ask(write[0], write[1], write[2], write[3]); code != http.StatusForbidden {
			t.Errorf("%s %s: %d %s", write[0], write[1], code, text)
		}
	}
	right, _ := ask("PATCH", "cameras/front", operations, guess("rtsp:s3cr3t2"))
	if wrong, _ := ask("PATCH", "cameras/front", operations, guess("rtsp:other")); right != wrong {
		t.Errorf("a right guess gets %d, and a wrong one %d", right, wrong)
	}
}
