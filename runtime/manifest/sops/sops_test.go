package sops

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/runtime/manifest/sops/sopstest"
)

func keysOf(keys ...sopstest.Key) func() (Keys, error) {
	return func() (Keys, error) {
		k := Keys{from: "secret site"}
		for _, key := range keys {
			k.add([]byte(key.Private))
		}
		return k.check()
	}
}

func decrypt(name, content string, keys ...sopstest.Key) (string, error) {
	f, err := parse(name, []byte(content))
	if f == nil {
		return content, err
	}
	plain, err := f.decrypt(keysOf(keys...))
	return string(plain.exact), err
}

const allScalars = `# head
text: hunter2
hex: 0x10
float: 1.50
round: 2.0
huge: 1e21
yes: true
nothing: null
empty: ""
time: 2024-01-02T03:04:05.25+02:00
looks: "007"
list:
  # in a list
  - 1
  - [a, b]
  - {k: v}
base: &base {p: q}
again: *base
merged:
  <<: *base
open_unencrypted: {day: 2024-01-02, float: 1e21, half: 0.5, word: "yes", no: false, number: -3}
---
# second
text: |
  two
  lines: ä
`

var samples = []struct {
	name, content string
	flags         []string
}{
	{"all.yaml", allScalars, nil},
	{"regex.yaml", allScalars, []string{"--encrypted-regex", "^(text|list)$"}},
	{"unregex.yaml", allScalars, []string{"--unencrypted-regex", "^(hex|list)$"}},
	{"suffix.yml", allScalars, []string{"--unencrypted-suffix", "at"}},
	{"encsuffix.yml", allScalars, []string{"--encrypted-suffix", "t"}},
	{"only.yaml", allScalars, []string{"--encrypted-regex", "^text$", "--mac-only-encrypted"}},
	{"comment.yaml", "a: open\n# sops:enc\nb: hunter2\n", []string{"--encrypted-comment-regex", "sops:enc"}},
	{"all.json", `{"z":"hunter2 \ud83d\ude00/<","n":1,"f":1.5,"t":true,"l":[{"a":null},[],{}],"o_unencrypted":[1,2.5,1e21,"x",false]}`, nil},
	{"data.json", `{"data":"hunter2"}`, nil},
	{"app.env", "# note\nA=hunter2\nQ=\"x y\"\nE=\nN=a\\nb\nU_unencrypted=3=4\n", nil},
	{"only.env", "A=hunter2\nB=open\n", []string{"--encrypted-regex", "^A$", "--mac-only-encrypted"}},
	{"app.ini", "; note\ntop=1\n[db]\n; more\npassword = hunter2\nodd = `a;b`\nu_unencrypted=`2#3`\nm = \"\"\"a\nb\"\"\"\n", nil},
	{"key.der", "hunter2\xff\x00\n", nil},
	{"password.txt", "hunter2", nil},
}

func TestDecryptsAsSopsDoes(t *testing.T) {
	key := sopstest.NewKey(t)
	for _, s := range samples {
		t.Run(s.name, func(t *testing.T) {
			encrypted := key.Encrypt(t, s.name, s.content, s.flags...)
			want := key.Decrypt(t, s.name, encrypted)
			for _, encrypted := range []string{encrypted, strings.ReplaceAll(encrypted, "\n", "\r\n")} {
				got, err := decrypt(s.name, encrypted, key)
				if err != nil || got != want {
					t.Fatalf("error %v, got\n%s\nwant\n%s", err, got, want)
				}
			}
			masked, err := NewDecrypter(keysOf(key)).mask(s.name, []byte(encrypted))
			if text := string(masked); err != nil || strings.Contains(text, "hunter2") || strings.Contains(text, "ENC[") {
				t.Errorf("error %v, masked:\n%s", err, text)
			}
		})
	}
}

func TestRecipients(t *testing.T) {
	north, south, quantum, other := sopstest.NewKey(t), sopstest.NewKey(t), sopstest.NewKey(t, "-pq"), sopstest.NewKey(t)
	all := sopstest.Key{Public: north.Public + "," + south.Public + "," + quantum.Public}
	for name, content := range map[string]string{"a.yaml": "a: hunter2\n", "a.env": "a=hunter2\n"} {
		encrypted := all.Encrypt(t, name, content)
		for _, key := range []sopstest.Key{north, south, quantum} {
			if got, err := decrypt(name, encrypted, other, key); got != content {
				t.Errorf("%s: %q, %v", name, got, err)
			}
		}
		_, err := decrypt(name, encrypted, other)
		wantError(t, err, "encrypted for "+north.Public, "secret site has the key for "+other.Public)
	}
	_, err := decrypt("a.yaml", north.Encrypt(t, "a.yaml", "a: b"), sopstest.Key{Private: "AGE-SECRET-KEY-1hunter2"})
	wantError(t, err, "secret site has no private age key")
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	if err == nil {
		t.Fatalf("no error, want %q", parts)
	}
	for _, part := range parts {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("error %q, want %q", err, part)
		}
	}
	if strings.Contains(err.Error(), "hunter2") {
		t.Errorf("the error has the password: %v", err)
	}
}

func TestRefusesChangedFiles(t *testing.T) {
	key := sopstest.NewKey(t)
	const content = "name: db\ndata:\n  a: hunter2\n  b: other\n  l: [x, y]\n"
	whole := key.Encrypt(t, "a.yaml", content, "--encrypted-regex", "^data$")
	only := key.Encrypt(t, "a.yaml", content, "--encrypted-regex", "^data$", "--mac-only-encrypted")
	for _, c := range []struct{ what, in, from, to, want string }{
		{"open value", whole, `name: db`, `name: web`, "MAC does not match"},
		{"added value", whole, `name: db`, "name: db\nmore: x", "MAC does not match"},
		{"removed value", whole, `    b: .*\n`, ``, "MAC does not match"},
		{"removed value, MAC of encrypted values", only, `    b: .*\n`, ``, "MAC does not match"},
		{"added value, MAC of encrypted values", only, `    b: `, "    c: x\n    b: ", "data.c is not encrypted"},
		{"kind of MAC", whole, `    version:`, "    mac_only_encrypted: true\n    version:", "MAC does not match"},
		{"swapped values", whole, `    a: (.*)\n    b: (.*)\n`, "    a: $2\n    b: $1\n", "data.a cannot be decrypted"},
		{"swapped items", whole, `(        - ENC.*\n)(        - ENC.*\n)`, "$2$1", "MAC does not match"},
		{"type", whole, `(    a: .*type:)str`, "${1}int", "data.a cannot be decrypted"},
		{"made a comment", whole, `(    a: .*type:)str`, "${1}comment", "MAC does not match"},
		{"time", whole, `lastmodified: "\d+`, `lastmodified: "1999`, "MAC does not match"},
		{"no MAC", whole, `    mac: .*\n`, ``, "not the section sops"},
		{"cut off", whole, `(?s)sops:.*`, ``, "not the section sops"},
		{"cut in a value", whole, `(?s),iv:.*`, ``, "data.a is incomplete"},
		{"conflict", whole, `name: db`, "<<<<<<< HEAD\nname: db", "damaged"},
		{"alias", whole, `name: db`, "name: &x db\nmore: *x", "alias"},
		{"data key", whole, `(FILE-----\n +)YWdl`, "${1}AAAA", "is damaged"},
		{"no age", whole, `    age:`, `    pgp:`, "not encrypted for any age key"},
		{"groups", whole, `    age:`, "    key_groups: [{pgp: [{fp: a}]}, {pgp: [{fp: b}]}]\n    age:", "key_groups"},
	} {
		t.Run(c.what, func(t *testing.T) {
			_, err := decrypt("a.yaml", regexp.MustCompile(c.from).ReplaceAllString(c.in, c.to), key)
			wantError(t, err, c.want)
		})
	}
}

func TestOtherFilesStay(t *testing.T) {
	encrypted := sopstest.NewKey(t).Encrypt(t, "a.yaml", "a: b\n")
	for name, content := range map[string]string{
		"plain.yaml":  "sops: {mac: x}\n",
		"README.md":   "# Passwords\n\n" + encrypted,
		"config.yaml": "kind: Config\nfile: |\n  " + strings.ReplaceAll(encrypted, "\n", "\n  "),
		"image.png":   "\x89PNG\xff",
	} {
		if got, err := NewDecrypter(keysOf()).mask(name, []byte(content)); err != nil || string(got) != content {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// Whatever happens to a file, no parser panics, no error has the password, and an encrypted value is not passed on.
func TestDamage(t *testing.T) {
	key, r := sopstest.NewKey(t), rand.New(rand.NewPCG(1, 2))
	keys := keysOf(key)
	for _, s := range samples {
		encrypted := key.Encrypt(t, s.name, s.content, s.flags...)
		for range 100 {
			i := r.IntN(len(encrypted))
			end := encrypted[min(len(encrypted), i+r.IntN(3)*r.IntN(200)):]
			damaged := encrypted[:i] + []string{"", "\n", "\"", "[", "=", ":", "\xff", "- "}[r.IntN(8)] + []string{"", end, end}[r.IntN(3)]
			masked, err := NewDecrypter(keys).mask(s.name, []byte(damaged))
			if err != nil {
				wantError(t, err)
			} else if strings.Contains(string(masked), "hunter2") || regexp.MustCompile(`(?m)^[\w"\t ]+[:=] ?"?ENC\[AES256_GCM,`).Match(masked) {
				t.Errorf("%s is passed on as\n%s", s.name, masked)
			}
		}
	}
}

func TestUserKeys(t *testing.T) {
	a, b, c, dir := sopstest.NewKey(t), sopstest.NewKey(t), sopstest.NewKey(t), t.TempDir()
	env := map[string]string{"XDG_CONFIG_HOME": dir}
	load := func() (Keys, error) { return UserKeys(func(name string) string { return env[name] }) }
	_, err := load()
	wantError(t, err, "no key was given", "SOPS_AGE_KEY_FILE")
	env["SOPS_AGE_KEY_FILE"] = "AGE-SECRET-KEY-1hunter2"
	_, err = load()
	wantError(t, err, "SOPS_AGE_KEY_FILE cannot be read")

	env["SOPS_AGE_KEY"], env["SOPS_AGE_KEY_FILE"] = a.Private, filepath.Join(dir, "key")
	if err := os.MkdirAll(filepath.Join(dir, "sops/age"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"key": b.Private, "sops/age/keys.txt": "AGE-PLUGIN-YUBIKEY-1X\r\n" + c.Private} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if k, err := load(); err != nil || k.byPublic[a.Public] == nil || k.byPublic[b.Public] == nil || k.byPublic[c.Public] == nil {
		t.Errorf("keys for %v, %v", k.public(), err)
	}
}
