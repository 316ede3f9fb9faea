//go:build e2e

package node

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/manifest/sops/sopstest"
)

// TestEncryptedFiles brings passwords that the real sops has encrypted by the kiosk's directory, by a bundle on a stick, and by apply.
func TestEncryptedFiles(t *testing.T) {
	t.Parallel()
	w, desk, key := harness.New(t).Add("a"), t.TempDir(), sopstest.NewKey(t)
	at := func(name string) string { return filepath.Join(desk, name) }
	stack := func(name, password string) string {
		secret := fmt.Sprintf("apiVersion: warren.io/v1\nkind: Secret\nmetadata: {name: %s}\nspec: {stringData: {password: %s}}\n",
			name, password)
		user := service(name, image+"env: {PASSWORD: {secret: "+name+", key: password}}")
		return key.Encrypt(t, "a.yaml", secret+user, "--encrypted-regex", "^(data|stringData)$")
	}
	runs := func(name, password string) {
		t.Helper()
		if env := visit(w, w.AwaitTask(name, "runs", ready)).Env; !slices.Contains(env, "PASSWORD="+password) {
			t.Errorf("%s has %q", name, env)
		}
	}
	kiosk := stack("kiosk", "hunter2-kiosk")
	write(t, at("kiosk/a.yaml"), kiosk)
	w.Env = append(w.Env, "XDG_CONFIG_HOME="+at("config"), "SOPS_AGE_KEY=", "SOPS_AGE_KEY_FILE=")
	w.StartAlone("--manifests", at("kiosk"), "--manifests-decryption", "site-key", "--bundles", at("stick"))
	awaitManifestsCheck(w, "a.yaml", "secret site-key with the key does not exist")

	// Whoever makes a bundle needs no key.
	harness.Local(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", at("signer")).Must()
	signer, err := os.ReadFile(at("signer.pub"))
	if err != nil {
		t.Fatal(err)
	}
	w.Apply(fmt.Sprintf("apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: site}\nspec: {verify: [%q], decryption: {secret: site-key}}",
		strings.TrimSpace(string(signer))))
	write(t, at("shop/compose.yaml"), "services: {stick: {image: 'warren.io/hello:1', env_file: secrets.env}}\n")
	write(t, at("shop/secrets.env"), key.Encrypt(t, "secrets.env", "PASSWORD=hunter2-stick\n"))
	write(t, at("stick/.keep"), "")
	w.Ctl("bundle", "create", "-f", at("shop"), "--image", artifacts.HelloTar, "--key", at("signer"), "-o", at("stick/site.bundle"))
	contains(t, "verify", w.Ctl("bundle", "verify", at("stick/site.bundle"), "--signers", at("signer.pub")), "secret/shop-stick.sops")
	if data, err := os.ReadFile(at("stick/site.bundle")); err != nil || !strings.Contains(string(data), "PASSWORD=ENC[") {
		t.Errorf("the bundle does not have the encrypted file: %v", err)
	}
	w.Await("the bundle is refused", func() bool {
		applied := harness.First[v1.Bundle](w, "bundles").Status.Conditions.Find(v1.ConditionApplied)
		return strings.Contains(applied.Message, "site-key with the key does not exist")
	})

	// The key is all that both have waited for.
	write(t, at("key"), key.Private)
	w.Ctl("create", "secret", "site-key", "--from-file", at("key"))
	runs("shop-stick", "hunter2-stick")
	runs("kiosk", "hunter2-kiosk")
	if r := w.Try("delete", "secret/site-key"); r.Code == 0 {
		t.Errorf("the key of a Bundle can be deleted: %+v", r)
	}

	// A file from which somebody has cut the service prunes nothing.
	cut, _, _ := strings.Cut(kiosk, "\n---\n")
	write(t, at("kiosk/a.yaml"), cut+"\n")
	awaitManifestsCheck(w, "MAC does not match", "a.yaml")
	runs("kiosk", "hunter2-kiosk")

	write(t, at("hand.yaml"), stack("hand", "hunter2-hand"))
	for _, verb := range []string{"apply", "diff", "convert"} {
		if r := w.Try(verb, "-f", at("hand.yaml")); r.Code == 0 || !strings.Contains(r.Stderr, "set SOPS_AGE_KEY_FILE") {
			t.Errorf("%s without a key: %+v", verb, r)
		}
	}
	write(t, at("config/sops/age/keys.txt"), key.Private)
	contains(t, "convert", w.Ctl("convert", "-f", at("hand.yaml")), "password: hunter2-hand")
	if r := w.Try("diff", "-f", at("hand.yaml")); strings.Contains(r.Text(), "hunter2") || !strings.Contains(r.Out, "secret/hand") {
		t.Errorf("diff: %+v", r)
	}
	w.Ctl("apply", "-f", at("hand.yaml"))
	runs("hand", "hunter2-hand")
	w.Ctl("diff", "-f", at("hand.yaml"))
	checkHidden(w, "hunter2")
}
