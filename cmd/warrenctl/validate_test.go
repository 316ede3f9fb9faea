package warrenctl

import (
	"strings"
	"testing"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/manifest/sops/sopstest"
)

func TestValidateEncryptedFiles(t *testing.T) {
	const secret = "apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: database}\nspec: {stringData: {password: hunter2}}\n"
	key := sopstest.NewKey(t)
	values := key.Encrypt(t, "db.yaml", secret, "--encrypted-regex", "^stringData$")
	guarded := key.Encrypt(t, "db.yaml", secret+"---\napiVersion: warren.io/v1\nkind: Ingress\nmetadata: {name: a}\n"+
		"spec: {rules: [{service: a, basicAuth: {secret: database, key: password}}]}\n", "--encrypted-regex", "^stringData$")
	for name, c := range map[string]struct {
		file, key, want string
		code            int
	}{
		"no key":             {values, "", "stdin: its encrypted values and its MAC are not checked", ctl.CodeOK},
		"no key, whole file": {key.Encrypt(t, "db.yaml", secret), "", "are not checked", ctl.CodeOK},
		"no key, typo":       {strings.Replace(values, "spec:", "spek:", 1), "", "unknown field", ctl.CodeFailed},
		"key":                {values, key.Private, "no problems", ctl.CodeOK},
		"key, edited":        {strings.Replace(values, "database", "db", 1), key.Private, "MAC does not match", ctl.CodeFailed},
		"no key, htpasswd":   {guarded, "", "set SOPS_AGE_KEY_FILE\n2 objects checked", ctl.CodeOK},
		"key, htpasswd":      {guarded, key.Private, "key password: line 1 is ignored", ctl.CodeOK},
		"another key":        {values, sopstest.NewKey(t).Private, "it is encrypted for", ctl.CodeFailed},
	} {
		var out strings.Builder
		env := map[string]string{"SOPS_AGE_KEY": c.key, "XDG_CONFIG_HOME": t.TempDir()}
		p := &ctl.Program{In: strings.NewReader(c.file), Out: &out, Err: &out, Now: time.Now,
			Getenv: func(name string) string { return env[name] }}
		code := execute(p, t.Context(), []string{"validate", "-f", "-"})
		if got := out.String(); code != c.code || !strings.Contains(got, c.want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got code %d and %q, want %d and %q", name, code, got, c.code, c.want)
		}
	}
}
