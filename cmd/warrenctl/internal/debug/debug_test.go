package debug

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctltest"
)

// What tasks wrote is in a bundle only where their logs are wanted.
func TestReasonsWithoutLastWords(t *testing.T) {
	lines := []string{"task/web-1-1 waits", "  it wrote: hunter2", "  run-migrations wrote: hunter2", "try: warrenctl help"}
	v := &reportCollector{logs: true}
	if got := v.dropTaskOutput(slices.Clone(lines)); len(got) != len(lines) {
		t.Errorf("with logs: %q", got)
	}
	v.logs = false
	if got := v.dropTaskOutput(slices.Clone(lines)); len(got) != 2 || got[1] != lines[3] {
		t.Errorf("without: %q", got)
	}
}

func TestScrub(t *testing.T) {
	for in, want := range map[string]string{
		"root: spec.args [-p, x] -> [-p, y], spec.replicas 1 -> 2":                     "root: spec.args REDACTED",
		"root: spec.args changed, spec.replicas removed":                               "root: spec.args changed, spec.replicas removed",
		"root: metadata.annotations[deploy-token] set to x, metadata.labels[a] set to": "root: metadata.annotations[deploy-token] REDACTED, metadata.labels[a] set to",
		"root: metadata.annotations[deploy-token] a b -> c d":                          "root: metadata.annotations[deploy-token] REDACTED",
		"pull https://me:pass@r.example.org/x: no":                                     "pull https://REDACTED@r.example.org/x: no",
		"connect postgres://u:p:w@db/x?sslmode=no":                                     "connect postgres://REDACTED@db/x?sslmode=no",
		"DB_PASSWORD=x exec app":                                                       "DB_PASSWORD=REDACTED exec app",
		`MY_SECRET="a b" y`:                                                            "MY_SECRET=REDACTED y",
		"Authorization: Bearer abcdefghijkl.mnop":                                      "Authorization: Bearer REDACTED",
		"pull example.org/token-service:1: no":                                         "pull example.org/token-service:1: no",
		"secret: not found":                                                            "secret: not found",
		"size=5 key=web path=/etc/x":                                                   "size=5 key=web path=/etc/x",
		"-----BEGIN PRIVATE KEY-----\nabc\n":                                           "REDACTED",
		"a -----BEGIN EC KEY-----\nabc\n-----END EC KEY----- b":                        "a REDACTED b",
	} {
		if got := scrub(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
	list := []string{"--password", "x", "--token=a b", "-v", "password:x", `{"api_key": "x", "n": 1}`, "--access-key", "--verbose"}
	scrubList(list)
	if got, want := strings.Join(list, "|"), `--password|REDACTED|--token=REDACTED|-v|password:REDACTED|{"api_key": REDACTED, "n": 1}|--access-key|REDACTED`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// The original is not touched, and what is no secret stays.
func TestRedact(t *testing.T) {
	s := meta.New[v1.Service]("web")
	s.Spec.Image = "registry.example.org/secret-app:1"
	s.Spec.Env = v1.Env{{Name: "A", Value: "x"}, {Name: "EMPTY"}}
	s.Spec.Command = []string{"/bin/app", "--token=t"}
	s.Metadata.Annotations = map[string]string{"password": "p", "note": "n"}
	r := redact(s, false).(*v1.Service)
	if r.Spec.Env[0] != (v1.EnvVar{Name: "A", Value: redacted}) || r.Spec.Env[1].Value != "" || r.Spec.Image != s.Spec.Image ||
		r.Spec.Command[1] != "--token=REDACTED" || r.Metadata.Annotations["password"] != redacted || r.Metadata.Annotations["note"] != "n" {
		t.Errorf("%+v %v", r.Spec, r.Metadata.Annotations)
	}
	if s.Spec.Env[0].Value != "x" || s.Spec.Command[1] != "--token=t" || s.Metadata.Annotations["password"] != "p" {
		t.Errorf("the original was changed: %+v", s.Spec)
	}
	if kept := redact(s, true).(*v1.Service); kept.Spec.Env[0].Value != "x" || kept.Spec.Command[1] != "--token=REDACTED" {
		t.Errorf("%+v", kept.Spec)
	}
}

// An archive is as large as it may be, appears when it is complete, and leaves nothing behind otherwise.
func TestBundleIsBounded(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "x.tar.gz")
	b, err := newReportArchive(path, "top", ctltest.Noon)
	if err != nil {
		t.Fatal(err)
	}
	big := make([]byte, maxBundlePart+1)
	for range maxBundle/maxBundlePart + 1 {
		b.add("big", big)
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("it is there before it is complete")
	}
	if err := b.finish(nil); err != nil {
		t.Fatal(err)
	}
	b.discard()
	total, names := ctltest.ArchiveContents(t, path)
	if len(names["top/errors.txt"]) == 0 || !strings.Contains(names["top/errors.txt"], "big: truncated after 16777216 bytes\n") || total > maxBundle+1<<20 {
		t.Errorf("%d bytes; %s", total, names["top/errors.txt"])
	}
	if b, err = newReportArchive(filepath.Join(dir, "y"), "top", ctltest.Noon); err != nil {
		t.Fatal(err)
	}
	b.discard()
	if left, _ := os.ReadDir(dir); len(left) != 1 {
		t.Errorf("left: %v", left)
	}
}

func TestRedactConfigs(t *testing.T) {
	c := meta.New[v1.Config]("web")
	c.Spec.Data, c.Spec.BinaryData = map[string]string{"a.conf": "pw hunter2"}, map[string]v1.Blob{"b": []byte("hunter2")}
	r := redact(c, true).(*v1.Config)
	if r.Spec.Data["a.conf"] != redacted || string(r.Spec.BinaryData["b"]) != redacted || c.Spec.Data["a.conf"] != "pw hunter2" {
		t.Errorf("%+v", r.Spec)
	}
}

func TestRedactCopiesOfOtherObjects(t *testing.T) {
	source, revision, svc := meta.New[v1.GitSource]("site"), meta.New[v1.Revision]("web-1"), meta.New[v1.Service]("web")
	source.Status.Changes = []string{"~ config/web", "      +pw hunter2"}
	svc.Metadata.Labels = map[string]string{"password": "hunter2"}
	v1.RecordSettings(revision, svc)
	for _, o := range []meta.Object{source, revision} {
		if text, err := meta.Encode(redact(o, true)); err != nil || strings.Contains(string(text), "hunter2") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestRedactWebhook(t *testing.T) {
	n := meta.New[v1.Notification]("office")
	n.Spec.URL = "https://hooks.example.org/T0/B0/hunter2"
	if r := redact(n, true).(*v1.Notification); r.Spec.URL != "(hidden)" {
		t.Errorf("%+v", r.Spec)
	}
}
