//go:build e2e

package sites

import (
	"bufio"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
)

const listedFiles = `
apiVersion: warren.io/v1
kind: Secret
metadata: {name: git}
spec:
  stringData: {username: shops, password: "${GIT_TOKEN}"}
---
apiVersion: warren.io/v1
kind: Secret
metadata: {name: offsite}
spec:
  stringData: {accessKeyID: "${BUCKET_USER}", secretAccessKey: "${BUCKET_KEY}", passphrase: "${PASSPHRASE}",
    previous: "${OLD_PASSPHRASE:-}"}
`

// TestListAfterTheFirstDay rotates the keys of two shops and prunes their backups. Then a box is stolen.
func TestListAfterTheFirstDay(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	anna, bob := o.anna, o.laptop("bob")
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	anna.Ctl("site", "grant", "bob", "viewer", "all")
	bucket := backupservers.S3(t, t.TempDir())
	url := "s3://backups/${SITE}?endpoint=http://" + bucket.Address
	token := anna.token("site", "token", "image")
	north, south := plugIn(o.Add("north"), token), plugIn(o.Add("south"), token)
	bucket.ServeOn(t, north.Host)
	bucket.ServeOn(t, south.Host)
	bucket.ServeOn(t, anna.Host)
	files := writeFile(t, "site.yaml", listedFiles+"---"+strings.Replace(offsite, "URL", url, 1))
	list := writeFile(t, "shops.csv", "")
	writeList := func(key, passphrase, more string) {
		text := "Our shops\n\nSerial;Site;Label.wave;GIT_TOKEN;BUCKET_USER;BUCKET_KEY;PASSPHRASE;OLD_PASSPHRASE\n"
		for _, b := range []*box{north, south} {
			text += fmt.Sprintf("%s;%s;pilot;git-%[4]s;%[3]s;%[4]s;%[5]s sesame of %[2]s;first sesame of %[2]s\n",
				b.mac, b.Name, bucket.Credentials["accessKeyID"], key, passphrase)
		}
		harness.Must(t, os.WriteFile(list, []byte(text+"  \n;later\n"+more), 0o600))
	}
	each := func(words ...string) []string {
		return append([]string{"site", "each", "all", "--list", list}, words...)
	}
	// says checks the success and all output of a command, which never has a secret.
	says := func(succeeds bool, args []string, patterns ...string) {
		t.Helper()
		r := anna.Try(args...)
		isMissing := func(pattern string) bool { return !matches(pattern, r.Text()) }
		if r.OK() != succeeds || slices.ContainsFunc(patterns, isMissing) || strings.Contains(r.Text(), "sesame") {
			t.Fatalf("%q: %v, want success = %t and %q:\n%s%s", args, r.Err, succeeds, patterns, r.Out, r.Stderr)
		}
		t.Logf("%q\n%s%s", args, r.Out, r.Stderr)
	}
	approve := []string{"site", "approve", "--list", list, "-f", files}
	writeList("revoked-sesame", "first", "")
	anna.AwaitSaying(`Waiting(?s:.*)Waiting`, "site", "ls")
	says(true, approve, "no serial number yet.*: later")

	t.Log("the files without their values change nothing, by any way in")
	says(false, []string{"site", "each", "wave=pilot", "--", "apply", "-f", files},
		`^north \| .*Secret/git: .*unfilled variable \$\{GIT_TOKEN\}`, `^south \| .*BackupTarget/offsite: spec.url: `)
	anna.at("north").fails("unfilled variable", "create", "secret", "git", "--overwrite", "--from-literal", "password=${A}")
	anna.at("north").fails("unfilled variable", "patch", "backuptarget/offsite", "-p", `{"spec": {"url": "`+url+`"}}`)
	says(true, each("--", "diff", "-f", files), "in the list, but not a site: later")

	t.Log("all keys are rotated while a shop is off")
	key := string(bucket.Credentials["secretAccessKey"])
	writeList(key, "first", "")
	south.KillWarren()
	anna.AwaitSaying(`^south +Silent`, "site", "ls")
	rotate := each("--yes", "--max-failures", "1", "--", "apply", "-f", files)
	bob.fails("failed: north", rotate...)
	says(false, each("--", "apply", "-f", files), `^north \| ~ secret/git`, "not connected: south", "not confirmed")
	says(false, each("--dry-run", "--", "apply", "-f", files), `^north \| ~ secret/offsite`, "would change 1 site ")
	says(false, rotate, `^north \| secret/git configured`, `done at 1 of 2 sites\n +not connected: south\ntry`)
	south.boot()
	anna.AwaitSaying(`^south +Connected`, "site", "ls")
	says(true, rotate, `^north \| secret/offsite unchanged`, `^south \| secret/offsite configured`)
	backUp := each("--yes", "--", "backup", "run", "offsite")
	says(true, backUp, `^south \| would run, without a preview: backup run offsite`)
	says(true, each("--yes", "--", "create", "secret", "git", "--overwrite", "--from-literal", "password=${PASSPHRASE}"),
		`^north \| secret/git configured \(dry run\)`, `^north \| secret/git configured$`)
	says(true, backUp)

	t.Log("each shop's backups are pruned with its own key and passphrase")
	onBucket := func(flag, passphrase string, verb ...string) []string {
		return append(each(flag, "--env", "AWS_ACCESS_KEY_ID=BUCKET_USER", "--env", "AWS_SECRET_ACCESS_KEY=BUCKET_KEY",
			"--env", "WARREN_PASSPHRASE="+passphrase, "--", "backup"), verb...)
	}
	prune := []string{"prune", url, "--yes", "--force", "--keep-within", "0s", "--keep-days", "0", "--keep-weeks", "0"}
	says(true, onBucket("--dry-run", "PASSPHRASE", prune...), `^south \| .* state `)
	says(true, onBucket("--yes", "PASSPHRASE", prune...), `^north \| backups removed: [1-9]`, `^south \| backups removed: [1-9]`)

	t.Log("a command that is killed is repeated, and the old passphrase opens the old backups")
	writeList(key, "second", "")
	command := anna.Program(anna.Binary("warrenctl"), rotate...)
	out, err := command.StdoutPipe()
	harness.Must(t, err)
	harness.Must(t, command.Start())
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.HasSuffix(lines.Text(), " configured") {
			_ = command.Process.Kill()
		}
	}
	_ = command.Wait()
	says(true, rotate, `^north \| secret/offsite unchanged`)
	says(true, backUp)
	for _, column := range []string{"PASSPHRASE", "OLD_PASSPHRASE"} {
		says(true, onBucket("--yes", column, "list", url), `^north \| .* state `, `^south \| .* state `)
	}

	t.Log("a stolen box is not approved again, but may open another shop")
	anna.Ctl("site", "rm", "south", "--yes")
	south.KillWarren()
	south.Warren("reset", "--yes").Must()
	o.restartRelay()
	south.boot()
	anna.AwaitSaying(` Waiting .*`+south.mac, "site", "ls")
	says(true, approve, `shops.csv:5: not approved, since the line is used up: .* site approve CODE south`)
	anna.fails(`no site matches "south"`, "site", "ls", "south")
	writeList(key, "second", south.mac+";west;pilot;a;b;c;the sesame of west\n")
	says(true, approve, `site/west is connected`)

	anna.Ctl("site", "add", "unlisted")
	says(false, each("--", "get", "nodes"), `^west +\| west `, `not in the list: unlisted$`)
}
