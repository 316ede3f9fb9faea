package runtimespec

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// AppArmor's compiler accepts the profile. It needs no kernel for that.
func TestAppArmorProfile(t *testing.T) {
	unpacked, _ := filepath.Abs("../../../../.build/apparmor")
	t.Setenv("PATH", os.Getenv("PATH")+":"+unpacked+"/sbin:"+unpacked+"/usr/sbin")
	parser, err := exec.LookPath("apparmor_parser")
	if err != nil {
		t.Skip("apparmor_parser is missing; run hack/fixtures/apparmor")
	}
	a := AppArmor{Name: "warren-0a1b2c3d"}
	_, err = a.load(os.DevNull, func(profile string) error { return runParser(parser, "--skip-kernel-load", profile) })
	if err != nil {
		t.Error(err)
	}
}

func TestAppArmorReplacesEarlierProfile(t *testing.T) {
	listed := machineFiles(t, map[string]string{"profiles": "other (enforce)\nours (enforce)\n"}) + "/profiles"
	broken := errors.New("the parser has failed")
	a := AppArmor{Name: "ours"}
	for _, step := range []struct {
		what, list       string
		result           error
		parses, confined bool
	}{
		{"the old profile stays in use", listed, broken, true, true},
		{"it is replaced", listed, nil, true, true},
		{"only once", listed, nil, false, true},
		{"somebody has unloaded it", os.DevNull, nil, true, true},
		{"there is none", os.DevNull, broken, true, false},
	} {
		parsed := ""
		confined, _ := a.load(step.list, func(profile string) error {
			parsed = profile
			return step.result
		})
		if confined != step.confined {
			t.Errorf("%s: confined is %t", step.what, confined)
		}
		for _, rule := range []string{"deny network alg,", "deny network vsock,", "peer=ours//&unconfined,"} {
			if strings.Contains(parsed, rule) != step.parses {
				t.Errorf("%s: looking for %q in %q", step.what, rule, parsed)
			}
		}
	}
}
