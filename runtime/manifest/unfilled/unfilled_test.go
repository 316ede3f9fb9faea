package unfilled

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

func put(t *testing.T, kind, spec, value string, annotations map[string]string) store.Op {
	t.Helper()
	text := fmt.Sprintf(`{"apiVersion": "warren.io/v1", "kind": %q, "metadata": {"name": "a"}, "spec": `+spec+`}`, kind, value)
	o, err := v1.Kinds.Decode([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	o.Meta().Annotations = annotations
	return store.Op{Verb: store.Put, Key: o.Key(), Object: o, Guard: store.Any}
}

func TestGuard(t *testing.T) {
	const (
		secret = `{"stringData": {"key": %q}}`
		config = `{"data": {"to": %q}}`
		env    = `{"image": "a", "env": {"A": %q}}`
		target = `{"url": %q, "credentials": "s", "passphrase": {"secret": "s", "key": "p"}}`
	)
	for name, x := range map[string]struct {
		kind, spec, was, is string
		annotations         map[string]string
		refused             bool
	}{
		"a passphrase":        {kind: "Secret", spec: secret, was: "sesame", is: "${PASSPHRASE}", refused: true},
		"with a newline":      {kind: "Secret", spec: secret, was: "sesame", is: "${passphrase}\n", refused: true},
		"part of a Secret":    {kind: "Secret", spec: secret, was: "db://u:sesame@h", is: "db://u:${PW}@h", refused: true},
		"a random password":   {kind: "Secret", spec: secret, was: "sesame${7(q", is: "${PASSPHRASE}", refused: true},
		"in base64":           {kind: "Secret", spec: `{"data": {"key": %q}}`, was: "c2VzYW1l", is: "JHtQV30=", refused: true},
		"a line of a Secret":  {kind: "Secret", spec: secret, was: "[a]\nkey = sesame\n", is: "[a]\nkey = ${KEY}\n", refused: true},
		"a new line":          {kind: "Secret", spec: secret, was: "#!/bin/sh\nA=1\n", is: "#!/bin/sh\nA=1\nB=${A}\n"},
		"a Config":            {kind: "Config", spec: config, was: "shop-1", is: "${SITE:-none}", refused: true},
		"a branch":            {kind: "GitSource", spec: `{"url": "https://git.example.org/a", "ref": %q}`, was: "pilot", is: "${WAVE}", refused: true},
		"a bucket":            {kind: "BackupTarget", spec: target, was: "s3://backups/shop-1", is: "s3://backups/${SITE}", refused: true},
		"a variable":          {kind: "Service", spec: env, was: "north", is: "${REGION}", refused: true},
		"another is literal":  {kind: "Secret", spec: secret, was: "x", is: "${A}${B}", annotations: map[string]string{Annotation: "A"}, refused: true},
		"both are literal":    {kind: "Secret", spec: secret, was: "x", is: "${A}${B}", annotations: map[string]string{Annotation: "A, B"}},
		"it had the variable": {kind: "Secret", spec: secret, was: "${HOME}/a", is: "${HOME}/b"},
		"it was empty":        {kind: "Secret", spec: secret, is: "${KEY}"},
		"it is filled in":     {kind: "Secret", spec: secret, was: "${KEY}", is: "sesame"},
		"a template":          {kind: "Config", spec: config, was: "listen 80;\nroot /a;\n", is: "listen ${PORT};\nroot /a;\n"},
		"a shell command":     {kind: "Service", spec: `{"image": "a", "args": ["sh", "-c", %q]}`, was: "echo hi", is: "echo ${HOME}"},
		"of another program":  {kind: "Service", spec: env, was: "at 80", is: "at ${server.port}"},
		"escaped in Compose":  {kind: "Service", spec: env, was: "x", is: "${USER}", annotations: map[string]string{v1.AnnotationCompose: "true"}},
		"an earlier template": {kind: "Service", spec: env, was: "x", is: "${USER}", annotations: map[string]string{v1.AnnotationUndone: "1"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := Guard{store.Admit(memstore.New(), v1.Kinds, time.Now)}
			if _, err := s.Commit(t.Context(), put(t, x.kind, x.spec, x.was, nil)); err != nil {
				t.Fatal(err)
			}
			op, other := put(t, x.kind, x.spec, x.is, x.annotations), meta.New[v1.Config]("other")
			_, previewed := s.Preview(t.Context(), op.Object)
			_, committed := s.Commit(t.Context(), store.CreateOp(other), op)
			for _, err := range []error{previewed, committed} {
				text := fmt.Sprint(err)
				if (err != nil) != x.refused || x.refused && !strings.Contains(text, "unfilled") || strings.Contains(text, "sesame") {
					t.Errorf("error = %v, want refused = %t", err, x.refused)
				}
			}
			if _, err := s.Get(t.Context(), other.Key()); errors.Is(err, store.ErrNotFound) != x.refused {
				t.Errorf("the other object of the commit: %v", err)
			}
		})
	}
}

func TestNewValuesOfFiles(t *testing.T) {
	for _, x := range []struct {
		kind, spec, value string
		annotations       map[string]string
		refused           bool
	}{
		{kind: "Secret", spec: `{"stringData": {"key": %q}}`, value: "${PW}", refused: true},
		{kind: "Service", spec: `{"image": "a", "env": {"PW": %q}}`, value: "${PW}", refused: true},
		{kind: "Service", spec: `{"image": "a", "env": {"PW": %q}}`, value: "${PW}", annotations: map[string]string{Annotation: "PW"}},
		{kind: "Service", spec: `{"image": "a", "env": {"A": %q}}`, value: "${B}", annotations: map[string]string{v1.AnnotationKubernetes: "a"}},
		{kind: "Service", spec: `{"image": "a", "env": {"HOST": "db", "URL": %q}}`, value: "db://${HOST}"},
		{kind: "Service", spec: `{"image": "a", "args": [%q]}`, value: "${HOME}"},
		{kind: "Secret", spec: `{"stringData": {"key": %q}}`, value: "${PW}\n", refused: true},
		{kind: "Secret", spec: `{"stringData": {"script": %q}}`, value: "echo ${HOME}\n"},
		{kind: "Config", spec: `{"data": {"script": %q}}`, value: "echo ${HOME}\n"},
	} {
		o, empty := put(t, x.kind, x.spec, x.value, x.annotations).Object, memstore.New()
		if err := CheckFile(t.Context(), empty, o); (err != nil) != x.refused {
			t.Errorf("%+v: %v", x, err)
		}
		if err := Check(t.Context(), empty, o); err != nil {
			t.Errorf("%+v is refused to a program: %v", x, err)
		}
	}
}
