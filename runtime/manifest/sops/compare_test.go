package sops

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/manifest/sops/sopstest"
)

// seenByTasks returns the variables of all services, wherever they are stored, and the values of the other Secrets.
func seenByTasks(objects []meta.Object) map[string]string {
	all := map[string]string{}
	for _, o := range objects {
		if s, ok := o.(*v1.Secret); ok {
			for key, value := range s.Spec.StringData.Values {
				all[s.Metadata.Name+"/"+key] = value
			}
			for key, value := range s.Spec.Data.Values {
				all[s.Metadata.Name+"/"+key] = string(value)
			}
		}
	}
	for _, o := range objects {
		if t := v1.TemplateOf(o); t != nil {
			for _, v := range t.Env {
				all[o.Key().Name+" $"+v.Name] = v.Value + all[v.Secret+"/"+v.Key]
			}
		}
	}
	maps.DeleteFunc(all, func(key, _ string) bool { return strings.Contains(key, ".sops/") || strings.Contains(key, "-private.") })
	return all
}

// generator writes values with the characters that mean something to one of the parsers.
type generator struct{ *rand.Rand }

func (g generator) pick(from ...string) string { return from[g.IntN(len(from))] }

func (g generator) text(more ...string) string {
	parts := append(more, "a", " ", " # b", "#", "$$a", "${X}", `\north`, `\t`, `\\`, "=", ": ", "ä", ";", "<")
	s := "hunter2"
	for range g.IntN(4) {
		s += g.pick(parts...)
	}
	return s
}

func (g generator) dotenv() string {
	value := g.pick(g.text("'", `"`, "${NONE:-b}"), "'"+g.text("$b", `"`)+"'", `"`+g.text(`\"`, `\$`)+`"`, `""`, "")
	return g.pick("", "", " ") + value + g.pick("", "", " ", " # note") + g.pick("", "\r")
}

func (g generator) quoted() string {
	return fmt.Sprintf("%q", g.pick(g.text("\n", "'", `"`), g.text(), g.pick("yes", "off", "12:30", "007", "~", "")))
}

func (g generator) scalar() string {
	return g.pick(g.quoted(), g.pick("1", "-7", "1.50", "2.0", "1234567.5", "1e21", "0.0000001", "true"))
}

// entries fills a format with a number and a value, many times.
func entries(format string, value func() string) (all string) {
	for i := range 40 {
		all += fmt.Sprintf(format, i, value())
	}
	return all
}

func composeWith(field string) map[string]string {
	return map[string]string{"compose.yaml": "services: {web: {image: web, " + field + "}}\n"}
}

func TestLoadsWhatSopsDecrypts(t *testing.T) {
	type files = map[string]string
	const deployment = "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\nspec:\n template:\n  spec:\n" +
		"   containers:\n   - name: web\n     image: web\n     env:\n"
	whole := func(name string) files {
		return files{"compose.yaml": "services: {web: {image: web, secrets: [a]}}\nsecrets: {a: {file: " + name + "}}"}
	}
	key := sopstest.NewKey(t)
	for seed := range uint64(2) {
		g := generator{rand.New(rand.NewPCG(seed, 41))}
		env := func() string { return "A=hunter2\n# note\n" + entries("V%d=%s\n", g.dotenv) + "B=${A}\n" }
		uses := entries(`V%d: "<${V%[1]d%s}>", `, func() string { return g.pick("", ":-empty") })
		for i, c := range []struct {
			name, content, regex string
			uses                 []files
		}{
			{"a.env", env(), "", []files{
				composeWith("env_file: a.env"), composeWith("env_file: [{path: a.env, format: raw}]"), whole("a.env"),
				{"kustomization.yaml": "secretGenerator: [{name: a, envs: [a.env]}]"},
				{"kustomization.yaml": "resources: [a.yaml]\nvalues: [a.env]",
					"a.yaml": manifestOf("Secret", "{stringData: {"+uses+"}}")},
			}},
			{".env", env() + "export C = hunter2\n", "", []files{composeWith("environment: {" + uses + "C: $C}")}},
			{"a.env", "\ufeff" + env() + "OPEN=a\r\n", "A|B|V", []files{composeWith("env_file: a.env"), whole("a.env")}},
			{"compose.override.yaml", "services:\n web:\n  environment:\n" + entries("   V%d: %s\n", g.scalar), "",
				[]files{composeWith("init: true")}},
			{"compose.override.yaml", "services:\n web:\n  environment:\n" +
				entries("  - 'V%d=%s'\n", func() string { return g.text() }), "", []files{composeWith("init: true")}},
			{"a.yaml", manifestOf("Secret", "{stringData: {"+entries("V%d: %s, ", g.quoted)+"}}"), "", []files{{}}},
			{"a.yaml", deployment + entries("     - {name: V%d, value: %s}\n", g.quoted) +
				"     - {name: A, value: 'a$(V1)'}\n", "^value$", []files{{}}},
			{"a.json", `{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "stringData": {` +
				entries(`"V%d": %s, `, g.quoted) + `"A": "a"}}`, "", []files{{}}},
			{"a.yaml", "# note\n" + entries("V%d: %s\n", g.scalar), "", []files{whole("a.yaml")}},
			{"a.json", "{" + entries(`"V%d": %s, `, g.scalar) + `"A": []}`, "", []files{whole("a.json")}},
			{"a.ini", "[db]\n" + entries("V%d = `%s`\n", func() string { return g.text("'", `"`) }), "",
				[]files{whole("a.ini")}},
			{"a.der", env() + "\xff\x00", "", []files{whole("a.der")}},
		} {
			t.Run(fmt.Sprintf("seed %d case %d %s", seed, i, c.name), func(t *testing.T) {
				encrypted := key.Encrypt(t, c.name, c.content, "--encrypted-regex", c.regex)
				decrypted := key.Decrypt(t, c.name, encrypted)
				for _, tree := range c.uses {
					tree[c.name] = decrypted
					plain, err := load(WithoutKeys(), tree)
					if err != nil {
						t.Fatalf("decrypted by sops: %v", err)
					}
					tree[c.name] = encrypted
					r, err := load(NewDecrypter(keysOf(key)), tree)
					if err != nil {
						t.Fatal(err)
					}
					secretValues(t, r.Objects())
					if strings.Contains(fmt.Sprint(r.Warnings), "hunter2") {
						t.Errorf("a warning has the password: %v", r.Warnings)
					}
					wantValues(t, seenByTasks(r.Objects()), seenByTasks(plain.Objects()))
				}
			})
		}
	}
}

func wantValues(t *testing.T, got, want map[string]string) {
	t.Helper()
	if len(got) != len(want) || len(want) == 0 {
		t.Errorf("%d values, want %d", len(got), len(want))
	}
	for _, name := range meta.SortedKeys(want) {
		if got[name] != want[name] {
			t.Errorf("%s = %q, want %q", name, got[name], want[name])
		}
	}
}

func TestRefusesWhatItCannotMatch(t *testing.T) {
	key := sopstest.NewKey(t)
	for _, c := range []struct{ name, content, field, want string }{
		{"a.env", "A=\"hunter2\n", "env_file: a.env", "A of a.env"},
		{"a.env", "A=a$hunter2\n", "env_file: a.env", "A of a.env"},
		{"a.env", "A=hunter2${\n", "env_file: a.env", "A of a.env"},
		{"a.env", "A='a' hunter2=b\n", "env_file: a.env", "Service/shop-web"},
		{".env", "A=''\n", "command: ['a${A:+b}']", "Service/shop-web"},
		{".env.prod", "A=hunter2\n", "env_file: .env.prod", "--input-type dotenv"},
	} {
		files := composeWith(c.field)
		files[c.name] = key.Encrypt(t, c.name, c.content)
		r, err := load(NewDecrypter(keysOf(key)), files)
		if wantError(t, err, c.want); len(r.Documents) > 0 {
			t.Errorf("%q: %d objects despite the error", c.content, len(r.Documents))
		}
	}
}

func TestCiphertextIsNoPassword(t *testing.T) {
	var file struct{ Data string }
	if err := json.Unmarshal([]byte(sopstest.NewKey(t).Encrypt(t, "a", "hunter2")), &file); err != nil {
		t.Fatal(err)
	}
	trees := []map[string]string{
		composeWith("environment: ['A=" + file.Data + "']"),
		{"kustomization.yaml": "secretGenerator: [{name: a, literals: ['A=" + file.Data + "']}]"},
	}
	for _, line := range []string{`A="%s"`, "A='%s' # note", "export A=%s", "A=db://till:%s@db"} {
		files := composeWith("env_file: a.env")
		files["a.env"] = fmt.Sprintf(line, file.Data)
		trees = append(trees, files)
	}
	for _, files := range trees {
		_, err := load(WithoutKeys(), files)
		wantError(t, err, "SOPS has encrypted")
	}
}

func TestStdin(t *testing.T) {
	key := sopstest.NewKey(t)
	apply := func(password string) (*loader.Result, error) {
		content := "name: shop\nservices: {web: {image: web, environment: {A: " + password + "}}}"
		stdin := strings.NewReader(key.Encrypt(t, "a.yaml", content, "--encrypted-regex", "^A$"))
		return loader.Load(t.Context(), loader.Options{Decrypter: NewDecrypter(keysOf(key)), Stdin: stdin}, "-")
	}
	r, err := apply("a$$hunter2")
	if err != nil {
		t.Fatal(err)
	}
	wantValues(t, seenByTasks(r.Project.Objects), map[string]string{"shop-web $A": "a$hunter2"})
	_, err = apply("a$hunter2")
	wantError(t, err, "environment.A of stdin")
}

func TestSubstitutedNumberStaysText(t *testing.T) {
	key := sopstest.NewKey(t)
	for _, value := range []string{"1234", "007", "1e3", "true", "null"} {
		content := "# note\nPIN='" + value + "'\n"
		r, err := load(NewDecrypter(keysOf(key)), map[string]string{
			"kustomization.yaml": "resources: [a.yaml, b.yaml]\nvalues: [a.env]\n" +
				"secretGenerator: [{name: file, files: [a.env]}]",
			"a.env":  key.Encrypt(t, "a.env", content),
			"a.yaml": manifestOf("Secret", "\n stringData:\n  pin: ${PIN}"),
			"b.yaml": manifestOf("Service", "\n image: db\n env:\n  PIN: ${PIN}"),
		})
		if err != nil {
			t.Errorf("%s: %v", value, err)
			continue
		}
		wantValues(t, seenByTasks(r.Objects()), map[string]string{"db/pin": value, "db $PIN": value, "file/a.env": content})
	}
}

func TestNodeKeepsMisreadValue(t *testing.T) {
	key := sopstest.NewKey(t)
	for _, c := range []struct{ what, line, stored, want string }{
		{"applied by 0.2.1", "A=hunter2 # May", "hunter2 # May", ""},
		{"kept", "A='hunter2 # May'", "hunter2 # May", "hunter2 # May"},
		{"corrected in the file", "A=hunter2", "hunter2 # May", "hunter2"},
		{"corrected in the cluster", "A=hunter2 # May", "hunter2", "hunter2"},
		{"new site", "A=hunter2 # May", "", "hunter2"},
	} {
		t.Run(c.what, func(t *testing.T) {
			cluster := storeWith(key).(secrets)
			if c.stored != "" {
				cluster.byName["shop-web.sops"] = meta.Secret{Plain: v1.NewContent(v1.Values{"A": []byte(c.stored)}).Encode()}
			}
			files := composeWith("env_file: a.env")
			files["a.env"] = key.Encrypt(t, "a.env", c.line)
			r, err := loadAt(cluster, WithSecret(t.Context(), cluster, "site", ""), files)
			if c.want == "" {
				wantError(t, err, "Secret/shop-web.sops: A would change")
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			wantValues(t, seenByTasks(r.Objects()), map[string]string{"shop-web $A": c.want})
		})
	}
}
