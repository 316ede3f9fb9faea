package compose_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
)

func describeMounts(s *v1.Service) string {
	var all []string
	for _, m := range s.Spec.Mounts {
		what := "upload " + m.Secret
		switch {
		case m.Tmpfs != nil:
			what = "tmpfs"
		case m.Seed.Follow:
			what = "follows " + m.Volume
		case m.NoCopy:
			what = "empty " + m.Volume
		}
		if m.ReadOnly {
			what += " ro"
		}
		all = append(all, m.Path+" "+strings.Replace(what, "p-dir", "", 1))
	}
	return strings.Join(all, ", ")
}

func TestOneRuleForDirectories(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"certs/a", "code/main.py", "code/static/a.css", "empty/.gitkeep"} {
		put(t, name, 0o644, nil)
	}
	for name, c := range map[string]struct{ a, b, deployed, wantA, wantB string }{
		"all only read":   {a: "./certs:/etc/ssl:ro", b: "./certs:/c:ro", wantA: "/etc/ssl upload -certs", wantB: "/c upload -certs"},
		"one writes":      {a: "./certs:/etc/ssl", b: "./certs:/c:ro", wantA: "/etc/ssl follows -certs", wantB: "/c follows -certs ro"},
		"no files":        {a: "./empty:/e", b: "./missing:/m", wantA: "/e empty -empty", wantB: "/m empty -missing"},
		"nothing to read": {a: "./empty:/e:ro", b: "./missing:/m:ro", wantA: "/e upload -empty", wantB: "/m upload -missing"},
		"written from above": {a: "./code:/app", b: "./code/static:/s:ro",
			wantA: "/app follows -code, /app/static follows -code-static", wantB: "/s follows -code-static ro"},
		"read from above": {a: "./code:/app:ro", b: "./code/logs:/l",
			wantA: "/app upload -code, /app/logs empty -code-logs ro", wantB: "/l empty -code-logs"},
		"covered": {a: "./code:/app, {type: tmpfs, target: /app/static}", b: "./code/static:/s",
			wantA: "/app follows -code, /app/static tmpfs", wantB: "/s follows -code-static"},
		"the writer has gone": {a: "./certs:/c:ro", b: "./code:/app:ro", deployed: "certs", wantA: "/c follows -certs ro", wantB: "/app upload -code"},
		"the inner mount has gone": {a: "./code:/app", b: "./certs:/c:ro", deployed: "code/static",
			wantA: "/app follows -code, /app/static follows -code-static", wantB: "/c upload -certs"},
	} {
		text := fmt.Sprintf("services: {a: {image: a, volumes: [%s]}, b: {image: a, volumes: [%s]}}", c.a, c.b)
		deployed := func() []*v1.Volume {
			v := meta.New[v1.Volume]("p-dir-" + strings.ReplaceAll(c.deployed, "/", "-"))
			composename.Origin{Project: "p", Source: "./" + c.deployed}.Record(v)
			return []*v1.Volume{v}
		}
		p, err := compose.Load(t.Context(), []manifest.Text{{Name: "compose.yaml", Data: []byte(text)}}, compose.Options{Name: "p", Deployed: deployed})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		a, b := describeMounts(named[v1.Service](p, "p-a")), describeMounts(named[v1.Service](p, "p-b"))
		if a != c.wantA || b != c.wantB {
			t.Errorf("%s: the services mount\n%s\n%s\nwant\n%s\n%s", name, a, b, c.wantA, c.wantB)
		}
	}
}

func TestAnUploadHasOnlyTheMountPointsOfInnerVolumes(t *testing.T) {
	t.Chdir(t.TempDir())
	put(t, "code/main.py", 0o644, nil)
	put(t, "code/data/rows", 0o644, nil)
	p := project(t, "services: {a: {image: a, volumes: ['./code:/app:ro', './code/data:/d', './code/var/log:/l']}}")
	var names []string
	for _, entry := range listing(t, p, "p-dir-code") {
		names = append(names, strings.Fields(entry)[1])
	}
	if want := []string{"./", "data/", "main.py", "var/log/"}; !slices.Equal(names, want) {
		t.Errorf("the archive has %q, want %q", names, want)
	}
}
