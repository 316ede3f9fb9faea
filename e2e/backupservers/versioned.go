//go:build e2e

package backupservers

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
	"warren.io/warren/e2e/sshd"
)

// Bucket is a bucket with versioning, as several keys see it.
type Bucket struct {
	Office         Server // may do everything
	Site, NextSite Server // have the policy from the manual
	Hider          Server // may also delete by name, as each key that writes to Backblaze B2 may
	// Pruners have the manual's policy for head office, less the right under which they are listed, if any.
	Pruners map[string]Server

	config  string
	restart func()
}

const identities = `{
"identities": [
  {"name": "office", "credentials": [%s], "actions": ["Admin"]},
  {"name": "site", "credentials": [%s], "policyNames": ["append-only"]},
  {"name": "next", "credentials": [%s], "policyNames": ["append-only"]},
  {"name": "hider", "credentials": [%s], "policyNames": ["hiding"]}%s],
"policies": [{"name": "append-only", "content": %q}, {"name": "hiding", "content": %q}%s]}`

func keyOf(s Server) string {
	return fmt.Sprintf(`{"accessKey": %q, "secretKey": %q}`, s.Credentials["accessKeyID"], s.Credentials["secretAccessKey"])
}

// Versioned starts SeaweedFS, set up as the manual says for an append-only target.
func Versioned(t *testing.T, dir string) Bucket {
	t.Helper()
	ports := freePorts(t, seaweedPorts)
	b := Bucket{Office: newS3(ports[0]), Site: newS3(ports[0]), NextSite: newS3(ports[0]), Hider: newS3(ports[0])}
	b.config = filepath.Join(t.TempDir(), "identities.json")
	site, office := policiesOfManual(t)
	hiding := strings.Replace(site, `"s3:PutObject"`, `"s3:PutObject", "s3:DeleteObject"`, 1)
	var pruners, theirPolicies strings.Builder
	b.Pruners = map[string]Server{}
	for i, without := range append(regexp.MustCompile(`s3:[A-Z]\w+`).FindAllString(office, -1), "") {
		b.Pruners[without] = newS3(ports[0])
		fmt.Fprintf(&pruners, `, {"name": "p%d", "credentials": [%s], "policyNames": ["p%[1]d"]}`, i, keyOf(b.Pruners[without]))
		policy := strings.Replace(office, `"`+without+`"`, `"s3:GetBucketTagging"`, 1)
		fmt.Fprintf(&theirPolicies, `, {"name": "p%d", "content": %q}`, i, policy)
	}
	text := fmt.Appendf(nil, identities, keyOf(b.Office), keyOf(b.Site), keyOf(b.NextSite), keyOf(b.Hider), &pruners,
		site, hiding, &theirPolicies)
	harness.Must(t, os.WriteFile(b.config, text, 0o600))
	stop := func() {}
	b.restart = func() {
		stop()
		stop = startSeaweedFS(t, dir, ports, nil, "-s3.config", b.config, "-s3.iam=false") // or it ignores the policy
	}
	b.restart()
	b.SetVersioning(t, "Enabled")
	return b
}

// SetVersioning takes Enabled or Suspended.
func (b Bucket) SetVersioning(t *testing.T, status string) {
	t.Helper()
	if out, err := b.Office.rclone(t, "backend", "versioning", ":s3:backups", status); err != nil {
		t.Fatalf("set versioning: %v\n%s", err, out)
	}
}

// Revoke returns once the server refuses a key.
func (b Bucket) Revoke(t *testing.T, key Server) {
	t.Helper()
	text, err := os.ReadFile(b.config)
	harness.Must(t, err)
	harness.Must(t, os.WriteFile(b.config, []byte(strings.Replace(string(text), keyOf(key), keyOf(newS3("")), 1)), 0o600))
	b.restart() // it forgets no key while it runs
}

func (s Server) rclone(t *testing.T, args ...string) (string, error) {
	t.Helper()
	args = append(args, "--config", "", "--s3-provider", "SeaweedFS", "--s3-endpoint", "http://"+s.Address,
		"--s3-access-key-id", string(s.Credentials["accessKeyID"]), "--s3-secret-access-key", string(s.Credentials["secretAccessKey"]))
	out, err := command(t, nil, "rclone", args...).CombinedOutput()
	return string(out), err
}

func policiesOfManual(t *testing.T) (site, office string) {
	t.Helper()
	manual, err := os.ReadFile(filepath.Join(sshd.SourceRoot(t), "cmd/warrenctl/help/backup.md"))
	harness.Must(t, err)
	_, rest, _ := strings.Cut(string(manual), "```json\n")
	site, rest, _ = strings.Cut(rest, "```")
	_, rest, _ = strings.Cut(rest, "```json\n")
	office, _, _ = strings.Cut(rest, "```")
	return strings.ReplaceAll(site, "shop-12", "shop"), office
}
