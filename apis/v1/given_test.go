package v1

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
)

const canary = "s3cr3t-c4nary"

// Whatever is wrong with a Secret, nothing that is said about it quotes a value.
func TestNothingQuotesSecrets(t *testing.T) {
	for _, spec := range []string{
		`{"stringData":"` + canary + `"}`, `{"stringData":["` + canary + `"]}`, `{"stringData":{"a":["` + canary + `"]}}`, `{"stringData":{"a":{"` + canary + `":1}}}`,
		`{"data":{"a":"` + canary + `!"}}`, `{"data":{"a":4242424242}}`, `{"stringData":{"a":4242424242}}`, `{"data":"` + canary + `"}`,
		`{"password":"` + canary + `"}`, `{"stringData":{"a":"` + canary + `"},"data":{"a":"YQ=="}}`, `{"stringData":{"a b":"` + canary + `"}}`,
		`{"stringData":{"a":"` + canary + `","a":"` + canary + `"}}`,
	} {
		text := `{"apiVersion":"warren.io/v1","kind":"Secret","metadata":{"name":"db"},"spec":` + spec + `}`
		o, p := Kinds.DecodeStrict([]byte(text))
		_, err := Kinds.Decode([]byte(text))
		said := fmt.Sprintf("%v\n%v\n%v %+v", p, err, o, o.SpecOf())
		if p.Err() == nil || strings.Contains(said, canary) || strings.Contains(said, "4242424242") {
			t.Errorf("%s: %s", spec, said)
		}
	}
}

func TestSecretsAreRead(t *testing.T) {
	o, p := Kinds.DecodeStrict([]byte(`{"apiVersion":"warren.io/v1","kind":"Secret","metadata":{"name":"db"},"spec":{
		"stringData":{"user":"bob","empty":""},"data":{"key":"AAEC\n/w==","bare":"YQ"},"keys":[{"name":"old"}]}}`))
	if p.Err() != nil {
		t.Fatal(p)
	}
	text, err := meta.Encode(o)
	if err != nil {
		t.Fatal(err)
	}
	again := meta.New[Secret]("")
	if err := json.Unmarshal(text, again); err != nil {
		t.Fatal(err)
	}
	s := again.Spec
	if s.StringData.Values["user"] != "bob" || len(s.StringData.Values) != 2 || string(s.Data.Values["key"]) != "\x00\x01\x02\xff" || string(s.Data.Values["bare"]) != "a" || s.Keys[0].Name != "old" {
		t.Errorf("%s", text)
	}
}

// A variable has a value or is one of a Secret, in both ways to write it; what is printed is read again.
func TestEnvOfSecrets(t *testing.T) {
	for env, want := range map[string]string{
		`{"PASSWORD":{"secret":"db","key":"password"}}`:                                     "",
		`[{"name":"PASSWORD","secret":"db","key":"password"}]`:                              "",
		`{"PASSWORD":{"secret":"db"}}`:                                                      "spec.env[0].key: of PASSWORD is missing: it selects a value of secret db",
		`{"PASSWORD":{"key":"password"}}`:                                                   "spec.env[0].secret: of PASSWORD is missing: the name of the Secret that has the key password",
		`[{"name":"PASSWORD","value":"x","secret":"db","key":"password"}]`:                  "spec.env[0].value: of PASSWORD is given along with a secret; write one of them",
		`{"PASSWORD":{"secret":"DB","key":"password"}}`:                                     "spec.env[0].secret: " + meta.CheckName("DB"),
		`{"PASSWORD":{"secretKeyRef":{"name":"db","key":"password"}}}`:                      "spec.env.PASSWORD: write text, or {secret: NAME, key: KEY}",
		`[{"name":"PASSWORD","valueFrom":{"secretKeyRef":{"name":"db","key":"password"}}}]`: "spec.env[0]: write NAME=value, {name: NAME, value: text} or {name: NAME, secret: NAME, key: KEY}",
	} {
		o, p := Kinds.DecodeStrict([]byte(service(`{"image":"a","env":` + env + `}`)))
		if p.Error() != want && (want != "" || p.Err() != nil) {
			t.Errorf("%s:\n got %v\nwant %s", env, p, want)
		}
		if want != "" || p.Err() != nil {
			continue
		}
		text, _ := meta.Encode(o)
		again, p := Kinds.DecodeStrict(text)
		v := EnvVar{Name: "PASSWORD", Secret: "db", Key: "password"}
		if p.Err() != nil || len(meta.Diff(o, again)) > 0 || again.(*Service).Spec.Env[0] != v {
			t.Errorf("%s becomes %s: %v", env, text, p)
		}
	}
}

// Files of a Config that are no text are written in base64, and read again.
func TestBinaryData(t *testing.T) {
	o, p := Kinds.DecodeStrict([]byte(`{"apiVersion":"warren.io/v1","kind":"Config","metadata":{"name":"web"},"spec":{"binaryData":{"a":"AP8="}}}`))
	if p.Err() != nil {
		t.Fatal(p)
	}
	text, _ := meta.Encode(o)
	values, err := ValuesOf(o)
	if err != nil || string(values["a"]) != "\x00\xff" || !strings.Contains(string(text), `"binaryData":{"a":"AP8="}`) {
		t.Errorf("%q %s %v", values, text, err)
	}
	if _, p := Kinds.DecodeStrict([]byte(strings.Replace(string(text), "AP8=", "{}", 1))); !strings.Contains(p.Error(), "spec.binaryData.a: is not valid base64") {
		t.Error(p)
	}
}
