//go:build e2e

package secrets

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/testbed"
)

// encodings returns the forms in which a text may be stored: plain, in hex, as Go prints bytes, and in base64 at any offset.
func encodings(text string) []string {
	all := []string{text, hex.EncodeToString([]byte(text)), strings.Trim(fmt.Sprint([]byte(text)), "[]")}
	for before := range 3 {
		code := base64.RawStdEncoding.EncodeToString(append(make([]byte, before), text...))
		all = append(all, code[(before*8+5)/6:(before+len(text))*8/6])
	}
	return all
}

// containsText reports whether data contains a text in any form.
func containsText(data []byte, text string) bool {
	return slices.ContainsFunc(encodings(text), func(f string) bool { return bytes.Contains(data, []byte(f)) })
}

// filesWith lists the files below directories that contain a text.
func (c *cluster) filesWith(text string, dirs ...string) []string {
	c.T.Helper()
	args := []string{"-rlFa", "--exclude-dir=netns"} // which contains namespaces, not files
	for _, f := range encodings(text) {
		args = append(args, "-e", f)
	}
	var wrong bytes.Buffer
	cmd := exec.Command("grep", append(append(args, "--"), dirs...)...)
	cmd.Stderr = &wrong
	out, err := cmd.Output()
	if cmd.ProcessState == nil {
		c.T.Fatal(err)
	}
	for line := range strings.Lines(wrong.String()) {
		if !strings.Contains(line, "No such file") { // which has disappeared meanwhile
			c.T.Errorf("not all was looked through: %s", line)
		}
	}
	return strings.Fields(string(out))
}

// usesSecret reports whether a task on a machine has a secret in its template.
func usesSecret(tasks []v1.Task, node, task string) bool {
	return slices.ContainsFunc(tasks, func(t v1.Task) bool {
		return t.Metadata.Name == task && t.Spec.Node == node && slices.ContainsFunc(t.Spec.Sources, func(s v1.Source) bool { return s.Kind == "Secret" })
	})
}

// checkLeaks searches everything that a node leaves for the canary. It may be only in the memory and processes of these tasks. It returns
// the number of such places.
func (c *cluster) checkLeaks(when string, tasks []v1.Task) (rightly int) {
	c.T.Helper()
	for _, m := range c.Nodes {
		memory := filepath.Join(m.RunDir, "secrets") + "/"
		for _, file := range c.filesWith(c.canary, m.DataDir, m.RunDir, c.tmp, m.LogFile) {
			task, _, _ := strings.Cut(strings.TrimPrefix(file, memory), "/")
			if strings.HasPrefix(file, memory) && usesSecret(tasks, m.Name, task) {
				rightly++
				continue
			}
			c.T.Errorf("%s: %s has a secret", when, file)
		}
		ps, err := m.Processes()
		if err != nil {
			c.T.Fatal(err)
		}
		for _, p := range ps {
			environ, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.PID))
			if containsText([]byte(strings.Join(p.Args, "\x00")), c.canary) {
				c.T.Errorf("%s: %s has a secret in its arguments", when, p.Args[0])
			}
			if !containsText(environ, c.canary) {
				continue
			}
			if rightly++; p.Kind != testbed.Task || !usesSecret(tasks, m.Name, p.Task) {
				c.T.Errorf("%s: %s %q of %s has a secret in its environment", when, p.Kind, p.Args, m.Name)
			}
		}
	}
	return rightly
}

// checkOutput searches what users are shown, and what they take away, for the canary.
func (c *cluster) checkOutput() {
	c.T.Helper()
	m, dir := c.Nodes[0], c.T.TempDir()
	clean := func(what string, data []byte) {
		if c.T.Helper(); len(data) == 0 || containsText(data, c.canary) {
			c.T.Errorf("%s: %d bytes, with a secret: %v", what, len(data), len(data) > 0)
		}
	}
	for _, args := range []string{"get all -o yaml", "get secrets,deliveries,events -o yaml", "describe secret/db", "describe service/web", "audit", "why service/web", "explain secret"} {
		clean(args, []byte(m.Ctl(strings.Fields(args)...)))
	}
	out := m.Feed(strings.ReplaceAll(c.withCanary(vault), "-one", "-changed"), "diff", "-f", "-").Out
	clean("diff", []byte(out))
	for _, x := range c.Nodes {
		bundle := filepath.Join(dir, x.Name+".tar.gz")
		x.Ctl("debug", "bundle", "-o", bundle)
		text, _ := exec.Command("tar", "xzOf", bundle).Output()
		clean("debug bundle of "+x.Name, text)
	}
	backup, pass, data, run := filepath.Join(dir, "a.backup"), filepath.Join(dir, "pass"), filepath.Join(dir, "d"), filepath.Join(dir, "r")
	if err := os.WriteFile(pass, []byte("correct horse battery\n"), 0o600); err != nil {
		c.T.Fatal(err)
	}
	m.Ctl("backup", "create", "-o", backup, "--passphrase-file", pass)
	m.Warren("recover", "--rehearse", "--from", backup, "--passphrase-file", pass, "--data-dir", data, "--run-dir", run).Must()
	if found := c.filesWith(c.canary, dir); len(found) > 0 {
		c.T.Errorf("a backup, or what it becomes, has a secret: %v", found)
	}
	if found, _ := filepath.Glob(filepath.Join(data, "*")); len(found) == 0 {
		c.T.Error("nothing was restored")
	}
}
