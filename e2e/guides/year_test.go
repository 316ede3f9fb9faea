//go:build e2e

package guides

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/e2e/harness"
)

// laterSections are those of the guide to waves that TestAYearOfTheChain follows.
var laterSections = []string{"Rotate tokens and keys", "Prune the backups", "Close a shop", "Restore the site relay"}

// year is a chain whose shops sell. Only the laptop gets commands.
type year struct {
	*chain
	manifests, approve string
	rows               map[*harness.Node]int
}

func TestAYearOfTheChain(t *testing.T) {
	t.Parallel()
	y := &year{chain: newChain(t), rows: map[*harness.Node]int{}}
	y.skip("The pipeline", "Watch a release")
	y.replace("monitor: 5m", "monitor: 5s")
	y.manifests, y.approve = y.sellingTill(), y.sections["Approve the boxes"]
	y.release(y.manifests)
	shops := y.open("pilot", "stable", "stable")
	for _, shop := range shops {
		y.awaitRow(shop, " Yes .*wave=")
	}
	y.sellAt(shops...)
	y.checkOpening()

	y.rotateKeys(shops, shops[1])
	y.prune()
	lastNight := filepath.Join(t.TempDir(), "relay")
	harness.Must(t, exec.CommandContext(t.Context(), "cp", "-a", y.laptop.DataDir, lastNight).Run())
	y.moveShop(shops[2], "shop4")
	y.restoreRelay(lastNight, "shop3", "shop4")
	y.sellAt(shops...)
	shops[0] = y.loseInReboot(shops[0])

	y.sellAt(shops...)
	y.laptop.Ctl("site", "each", "all", "--", "backup", "run", "offsite")
}

// checkOpening checks that the image has nothing of a shop, and that the list is done with.
func (y *year) checkOpening() {
	config, err := os.ReadFile(y.configFile(y.image))
	harness.Must(y.T, err)
	for _, secret := range []string{"passphrase", "secret", string(y.bucket.Credentials["secretAccessKey"]), "shop"} {
		if strings.Contains(string(config), secret) {
			y.T.Errorf("the image has %q:\n%s", secret, config)
		}
	}
	if out := y.laptop.Ctl("site", "approve", "--list", y.dir+"/shops.csv", "-f", y.dir+"/site.yaml"); out != "" {
		y.T.Errorf("the list was not done with:\n%s", out)
	}
}

// sellAt also checks that no earlier row is missing.
func (y *year) sellAt(boxes ...*harness.Node) {
	y.T.Helper()
	for _, box := range boxes {
		y.rows[box]++
		if got := sell(box); got != y.rows[box] {
			y.T.Fatalf("box %s has sold row %d, want %d", box.Name, got, y.rows[box])
		}
	}
}

// edit replaces pairs of texts in a file at head office.
func (y *year) edit(file string, pairs ...string) {
	text, err := os.ReadFile(filepath.Join(y.dir, file))
	harness.Must(y.T, err)
	y.write(file, strings.TrimSpace(strings.NewReplacer(pairs...).Replace(string(text))))
}

func (y *year) rotateKeys(shops []*harness.Node, absent *harness.Node) {
	y.T.Log("the git token and all bucket keys are rotated while a shop is off")
	absent.CutPower()
	y.awaitRow(absent, " Silent ")
	y.gitTokens.Store("newer", true)
	y.edit("site.yaml", "password: secret", "password: newer")
	for key, value := range y.bucket.Credentials {
		y.edit("shops.csv", string(value), string(y.nextKey.Credentials[key]))
	}
	r := y.laptop.Try("site", "each", shops[0].Name, "--", "apply", "-f", y.dir+"/site.yaml")
	if r.OK() || !strings.Contains(r.Stderr, "unfilled variable") {
		y.T.Fatalf("apply without the list: %v, want a refusal\n%s", r.Err, r.Stderr)
	}
	rotate := y.code("Rotate tokens and keys")
	r = y.laptop.Run("", "sh", "-ec", `cd "$0"; `+rotate, y.dir)
	if r.OK() || !strings.Contains(r.Stderr, "not connected: "+absent.Name) {
		y.T.Fatalf("the rotation: %v, want it to name the absent shop\n%s%s", r.Err, r.Out, r.Stderr)
	}
	y.plugIn(absent)
	y.awaitRow(absent, " Connected ")
	harness.Must(y.T, y.shell(y.laptop, rotate))

	y.gitTokens.Delete("secret")
	y.revokeKey()
	y.sellAt(shops...)
	commit := y.release(strings.Replace(y.manifests, "  readiness:", "  hostname: rotated\n  readiness:", 1))
	y.laptop.Ctl("site", "each", "all", "--", "gitops", "sync", "shop", "--proven")
	y.laptop.Ctl("site", "each", "all", "--", "backup", "run", "offsite")
	for _, shop := range shops {
		y.awaitRow(shop, commit+".* Healthy +Yes ")
	}
}

func (y *year) prune() {
	y.T.Log("the targets become append-only, and head office prunes them")
	y.bucket.ServeOn(y.T, y.laptop.Host)
	y.laptop.Env = append(y.laptop.Env, y.nextKey.Env()...)
	command := strings.TrimSpace(y.code("Prune the backups"))
	const keepOne = " --keep-within 0s --keep-days 0 --keep-weeks 0"
	run := func(command, want string) {
		y.T.Helper()
		r := y.laptop.Run("", "sh", "-ec", `cd "$0"; `+command, y.dir)
		if !r.OK() || !regexp.MustCompile(want).MatchString(r.Stderr) {
			y.T.Fatalf("%s: %v, want %q\n%s%s", command, r.Err, want, r.Out, r.Stderr)
		}
	}
	preview := strings.Replace(command, "--yes", "--dry-run", 1)
	run(preview, `(?s)would remove no backup.*this would change 0 sites`)
	run(command+keepOne+" && exit 1; true", `is not appendOnly.*nothing was removed`)
	run(preview+keepOne+" --force", `(?s)would remove these backups.*this would change 3 sites`)

	y.release(strings.Replace(y.manifests, "  credentials: offsite", "  credentials: offsite\n  appendOnly: true", 1))
	y.laptop.Ctl("site", "each", "all", "--", "gitops", "sync", "shop", "--proven")
	y.laptop.Ctl("site", "each", "all", "--", "backup", "run", "offsite")
	run(command+keepOne, `backups removed: [1-9]`)
	y.laptop.Ctl("site", "each", "all", "--", "backup", "run", "offsite")
	if out := y.laptop.Ctl("site", "each", "all", "--", "get", "backupseries", "-o", "yaml"); strings.Contains(out, "BackupsLost") {
		y.T.Errorf("a shop reports the pruned backups as lost:\n%s", out)
	}
}

func (y *year) moveShop(box *harness.Node, next string) {
	y.T.Log("a shop closes, and its box opens another")
	y.sellAt(box)
	y.replace("shop-3", box.Name)
	y.follow("Close a shop")
	y.checkBackup(box.Name, y.rows[box])
	y.rows[box] = 0

	list, err := os.ReadFile(y.dir + "/shops.csv")
	harness.Must(y.T, err)
	line := regexp.MustCompile(`(?m)^.*,` + box.Name + `,.*$`).FindString(string(list))
	y.sections["Approve the boxes"] = y.approve
	y.follow("Approve the boxes")
	if out := y.laptop.Ctl("site", "ls"); !strings.Contains(out, " Waiting ") {
		y.T.Fatalf("the line of the closed shop has approved its box again:\n%s", out)
	}
	y.edit("shops.csv", line, line+"\n"+strings.Replace(line, box.Name, next, 1))
	y.sections["Approve the boxes"] = y.approve
	y.follow("Approve the boxes")
	y.awaitSite(next, " Yes .*wave=stable")
	y.sellAt(box)
}

// checkBackup reads the rows in the newest backup of a site.
func (y *year) checkBackup(site string, want int) {
	y.T.Helper()
	url := strings.Replace(y.bucket.URL, "/shop?", "/"+site+"?", 1)
	y.write("passphrase", "a long passphrase of your own")
	y.laptop.Ctl("backup", "extract", url, "volume/sales", "--to", y.dir+"/sales", "--passphrase-file", y.dir+"/passphrase")
	rows, err := os.ReadFile(y.dir + "/sales/rows")
	harness.Must(y.T, err)
	if got := strings.Count(string(rows), "\n"); got != want {
		y.T.Errorf("the last backup of %s has %d rows, want %d", site, got, want)
	}
}

func (y *year) restoreRelay(from, closed, opened string) {
	y.T.Log("the relay is restored from an old copy")
	y.laptop.KillWarren()
	harness.Must(y.T, os.RemoveAll(y.laptop.DataDir))
	harness.Must(y.T, exec.CommandContext(y.T.Context(), "cp", "-a", from, y.laptop.DataDir).Run())
	y.startRelay()
	var warnings string
	y.Await("the stranded shop is listed", func() bool {
		r := y.laptop.Try("site", "ls")
		warnings = r.Stderr
		return strings.Contains(r.Out, opened+"@")
	})
	if !strings.Contains(warnings, closed) {
		y.T.Errorf("nothing says that the copy has brought %s back:\n%s", closed, warnings)
	}
	y.replace("shop-4", opened)
	y.follow("Restore the site relay")
	y.awaitSite(opened, " Connected .* Yes .*wave=stable")
	if out := y.laptop.Ctl("site", "ls"); strings.Contains(out, closed) {
		y.T.Errorf("%s was not removed again:\n%s", closed, out)
	}
}

// loseInReboot returns the successor of a box that has not come back from the reboot in its window.
func (y *year) loseInReboot(box *harness.Node) *harness.Node {
	y.T.Log("a shop does not come back from its reboot")
	sign := filepath.Join(y.T.TempDir(), "rebooted")
	box.CutPower()
	box.Env = append(slices.Clone(box.Env), "WARREN_REBOOT_COMMAND=/usr/bin/touch "+sign)
	y.plugIn(box)
	y.sellAt(box, box, box)
	y.awaitRow(box, " Connected ")
	y.laptop.Ctl("--context", box.Name, "cluster", "set", "reboot-window=00:00-24:00")
	harness.Must(y.T, os.WriteFile(box.RebootRequired(), nil, 0o600))
	box.Await("the box reboots", func() bool {
		_, err := os.Stat(sign)
		return err == nil
	})
	box.CutPower()
	harness.Must(y.T, box.Cut())
	y.awaitRow(box, " Silent ")

	spare := y.copyImage("spare")
	y.plugIn(spare)
	code, _ := y.readScreen(spare)
	y.examples = append([]string{
		"k7qm-2xwd-9f4h-3hv8-c0ze", code, "shop-1", box.Name,
		"KEY_ID", string(y.nextKey.Credentials["accessKeyID"]), "SECRET_KEY", string(y.nextKey.Credentials["secretAccessKey"]),
	}, y.examples...)
	y.follow("Replace a dead box")
	y.awaitRow(box, " Connected .* Yes .*wave=pilot")
	y.rows[spare] = y.rows[box]
	return spare
}
