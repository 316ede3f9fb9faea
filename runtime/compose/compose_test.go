package compose_test

import (
	"context"
	"os"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
)

func TestIs(t *testing.T) {
	for text, want := range map[string]bool{
		"services: {web: {image: a}}\n":                         true,
		"services:\nweb:\n  image: a\n":                         true, // with a clear error
		"include: [other.yaml]\n":                               true,
		"version: '3'\nservices:\n  web:\n    image: a\n":       true,
		"kind: Service\nservices: {}\n":                         false,
		"volumes: {data: {}}\n":                                 false,
		"services: [":                                           false,
		"- services\n":                                          false,
		"apiVersion: v1\nkind: Pod\nmetadata: {name: services}": false,
	} {
		if got := compose.Detect([]byte(text)); got != want {
			t.Errorf("%q: %t", text, got)
		}
	}
}

// Tasks have the time zone of their node if the file asks for that of the machine, as many do.
func TestClock(t *testing.T) {
	p, err := compose.Load(context.Background(), []manifest.Text{{Name: "stdin", Data: []byte(
		"name: clock\nservices: {web: {image: a, volumes: ['/etc/localtime:/etc/localtime:ro']}}\n")}}, compose.Options{})
	if err != nil {
		t.Fatal(err)
	}
	text, err := manifest.YAML(p.Objects...)
	if err != nil {
		t.Fatal(err)
	}
	isOfNode := strings.Contains(string(text), "hostPath: /etc/localtime")
	if !isOfNode || strings.Contains(string(text), "create-host-paths") || len(p.Warnings) != 0 {
		t.Errorf("remarks %v:\n%s", p.Warnings, text)
	}
}

// A file whose aliases lead back to themselves is refused, and nobody waits for ever.
func TestAliasOfItself(t *testing.T) {
	for _, text := range []string{"services: &a\n  web: *a\n", "services:\n  web: &w\n    <<: *w\n    image: a\n", "x: &x [*x]\nservices: {web: {image: 5}}\n"} {
		if _, err := compose.Load(context.Background(), []manifest.Text{{Name: "stdin", Data: []byte(text)}}, compose.Options{Name: "a"}); err == nil {
			t.Errorf("taken: %s", text)
		}
	}
}

// A key that only its owner may read stays so: it is a secret, and the task's user finds it as it is here.
func TestClosedFile(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("server.key", []byte("key"), 0o600); err != nil {
		t.Fatal(err)
	}
	const text = "name: db\nservices: {db: {image: a, volumes: ['./server.key:/etc/server.key:ro']}}\n"
	p, err := compose.Load(context.Background(), []manifest.Text{{Name: "compose.yaml", Data: []byte(text)}}, compose.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range p.Objects {
		if s, ok := o.(*v1.Service); ok {
			if m := s.Spec.Mounts[0]; m.Secret != "db-server-key" || m.Key != "server.key" || m.Mode != "0600" || m.UID == nil || *m.UID != int64(os.Getuid()) {
				t.Errorf("%+v", m)
			}
		}
	}
	if _, ok := p.Objects[0].(*v1.Secret); !ok || len(p.Objects) != 2 {
		t.Errorf("%v", p.Objects)
	}
}
