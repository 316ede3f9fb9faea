package sops

import (
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest/sops/sopstest"
)

// The Secrets of a service, a job and a CronJob of one name differ.
func TestVariablesOfJobsMoveToASecret(t *testing.T) {
	const template = "{image: db, env: {PASSWORD: hunter2}}"
	key := sopstest.NewKey(t)
	for secret, content := range map[string]string{
		"db.job.sops":     manifestOf("Job", template),
		"db.cronjob.sops": manifestOf("CronJob", `{schedule: "@daily", jobTemplate: `+template+"}"),
	} {
		objects, err := read(NewDecrypter(keysOf(key)), key.Encrypt(t, "site.yaml", content, "--encrypted-regex", "^PASSWORD$"))
		if err != nil {
			t.Fatal(err)
		}
		if got := v1.TemplateOf(objects[1]).Env[0]; got != (v1.EnvVar{Name: "PASSWORD", Secret: secret, Key: "PASSWORD"}) || objects[0].Key().Name != secret {
			t.Errorf("%s has %+v", objects[1].Key(), got)
		}
	}
}
