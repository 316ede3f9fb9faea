//go:build e2e

package sites

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const failuresToOffice = `{apiVersion: warren.io/v1, kind: Notification, metadata: {name: failures},
  spec: {site: shop, url: "URL", delay: 1s}}`

// closedShop is a shop after closing time. Its manager is dead, and its workers are off with sales that no backup has.
type closedShop struct {
	replacedShop
	workers []shopWorker
	spare   *box
	current string // the file with the passphrase; the variable has the one from before
	alerts  *harness.Transcript
}

func newClosedShop(t *testing.T, workers ...string) closedShop {
	s := closedShop{replacedShop: newReplacedShop(t), current: writeFile(t, "passphrase", "staple in the battery")}
	shop := s.anna.at("shop")
	for i, name := range workers {
		s.workers = append(s.workers, s.addWorker(name, []string{"8001", "8002"}[i]))
		harness.Must(t, os.WriteFile(s.workers[i].rows(), []byte("opened"), 0o600))
	}
	var url string
	url, s.alerts = s.serveWebhook()
	shop.Apply(strings.Replace(failuresToOffice, "URL", url, 1))
	shop.Ctl("backup", "run", "offsite")
	shop.Ctl("patch", "secret/vault", "-p", `{"spec":{"stringData":{"pass":"staple in the battery","previous":"correct horse battery"}}}`)
	s.Await("all parts have the new passphrase", func() bool {
		err := shop.Try("backup", "run", "offsite").Err
		hasOnlyOne := func(x v1.BackupSeries) bool { return x.Status.Found.Foreign == 0 || x.Status.Found.Backups == 0 }
		return err == nil && !slices.ContainsFunc(harness.Items[v1.BackupSeries](s.first, "backupseries"), hasOnlyOne)
	})
	s.first.CutPower()
	harness.Must(t, s.first.Cut())
	for _, w := range s.workers {
		w.CutPower()
		harness.Must(t, os.WriteFile(w.rows(), []byte("weighed"), 0o600))
	}
	s.anna.AwaitSaying(`^shop +Silent`, "site", "ls")
	s.spare = plugIn(s.Add("spare"), s.enrollment)
	s.awaitSpare("Waiting")
	return s
}

func (s closedShop) awaitSpare(state string) {
	s.T.Helper()
	s.anna.AwaitSaying(`^\S{14} +`+state+" ", "site", "ls")
}

func (s closedShop) replacement(flags ...string) []string {
	return append([]string{"site", "replace", "shop", s.spare.code, "--from", s.bucket.URL}, flags...)
}

// TestReplacementKeepsTheLastSales replaces a manager while one till is switched off, and another is gone for good.
func TestReplacementKeepsTheLastSales(t *testing.T) {
	t.Parallel()
	s := newClosedShop(t, "w1", "w2")
	anna, bob, shop, off := s.anna, s.laptop("bob"), s.anna.at("shop"), s.workers[0]
	bob.Ctl("site", "login", anna.token("site", "invite", "bob"))
	bob.fails("not an administrator", s.replacement("--dry-run")...)

	t.Log("only the box reaches the bucket, and makes the plan; a killed dry run leaves nothing in the way")
	killed := anna.Program(anna.Binary("warrenctl"), s.replacement("--dry-run")...)
	harness.Must(t, killed.Start())
	s.awaitSpare("Installing")
	harness.Must(t, killed.Process.Kill())
	_ = killed.Wait() // it was killed
	s.spare.KillWarren()
	s.bucket.ServeOn(t, s.spare.Host)
	s.spare.boot()
	anna.AwaitSaying("a dry run of site replace has failed", "site", "ls")
	anna.fails("(?s)may still exist.*--passphrase-file.*--accept-loss", s.replacement("--dry-run")...)
	anna.prints(`(?s)^volume/db +20.*^gives up: newer backups of state, .*can be replaced`, s.replacement("--dry-run", "--accept-loss")...)
	s.awaitSpare("Waiting")
	anna.fails("(?s)newer backups of volume/db.*may still exist", s.replacement()...)
	anna.Ctl("site", "cancel", s.spare.code)

	t.Log("head office reaches the bucket, and stops before any approval")
	s.bucket.ServeOn(t, anna.Host)
	approvals := strings.Count(s.relay.Log(), "box approved")
	anna.fails("(?s)newer backups of volume/db.*may still exist", s.replacement()...)
	wrong := writeFile(t, "wrong", "not the passphrase")
	anna.fails("warrenctl: the passphrase is wrong", s.replacement("--passphrase-file", wrong)...)
	anna.fails("warrenctl: the passphrase is wrong", s.replacement("--passphrase-file", wrong, "--dry-run")...)
	anna.Ctl("site", "add", "other")
	anna.fails("warrenctl: this is a backup of site shop", "site", "replace", "other", s.spare.code, "--from", s.bucket.URL)
	anna.Ctl("site", "rm", "other", "--yes")
	anna.fails(`warrenctl: the backup has no node "n7"`, s.replacement("--keep-node", "n7")...)
	anna.prints(`^volume/w1 .* waits for node w1`, s.replacement("--dry-run", "--passphrase-file", s.current)...)
	if more := strings.Count(s.relay.Log(), "box approved") - approvals; more > 0 {
		t.Errorf("the relay has got %d approvals", more)
	}
	if r := anna.Try(s.replacement("--passphrase-file", s.current)...); !r.OK() || strings.Contains(r.Stderr, "passphrase") {
		t.Fatalf("site replace: %v, want no word of a passphrase:\n%s%s", r.Err, r.Out, r.Stderr)
	}

	t.Log("the volumes wait, until their node is back or is given up")
	anna.AwaitSaying(`^shop +Connected .* Failing `, "site", "ls")
	anna.AwaitText("w1", s.alerts.String)
	shop.AwaitSaying("node rm w2 --yes-lose-volumes", "why", "volume/w2")
	shop.Ctl("node", "rm", "w2", "--yes-lose-volumes")
	shop.AwaitSaying("volume restore w2 --from offsite --node n1", "why", "volume/w2")
	shop.Ctl("volume", "restore", "w2", "--from", "offsite", "--node", "n1")
	shop.prints("opened", "volume", "export", "w2")
	s.bucket.ServeOn(t, off.Host)
	off.Start("run")
	off.follows(s.spare.Node)

	t.Log("the old box returns with a sale that no backup has")
	dirs, _ := filepath.Glob(s.first.DataDir + "/volumes/db-*/data")
	harness.Must(t, errors.Join(os.WriteFile(filepath.Join(dirs[0], "receipt"), nil, 0o600), s.first.Heal()))
	s.first.Start("run")
	s.standsDown(s.first)
	const notice = `replaced box \(node n1\) has returned with data that the site lacks: volume db .* in /\S+/db-\d+/data`
	anna.AwaitText(notice, s.posts.String)
	s.relay.KillWarren()
	s.startRelay()
	anna.AwaitSaying(`(?s)^shop +Connected .* Degraded .*`+notice, "site", "ls")
	anna.prints(`(?s)"returnedBoxes".*"name": "db"`, "site", "ls", "-o", "json")
	anna.fails(`(?s)keeps its secrets: its `+notice+`.*data would be lost`, "site", "retire", "shop", "--force", "--dry-run")
	anna.fails(`(?s)keeps its secrets: its `+notice+`.*not confirmed`, "site", "rm", "shop")
	bob.fails("not an administrator", "site", "replace", "shop", "--dismiss")
	anna.prints("dismissed", "site", "replace", "shop", "--dismiss")
	anna.AwaitText("notice of its replaced box has ended", s.posts.String)
	s.first.KillWarren()
	reports := strings.Count(s.first.Log(), "head office knows")
	s.first.Start("run")
	s.Await("the old box has reported again", func() bool { return strings.Count(s.first.Log(), "head office knows") > reports })
	if r := anna.Try("site", "ls"); !r.OK() || strings.Contains(r.Text(), "replaced box") {
		t.Errorf("site ls after the dismissal: %v", r)
	}
}

const copiedVolume = `{apiVersion: warren.io/v1, kind: Volume, metadata: {name: %s}, spec: {node: n1, standby: {every: 10s, node: w1}}}`

// TestReplacementBesideAStandby keeps the newer copy of one volume as the help says, and gives up that of another.
func TestReplacementBesideAStandby(t *testing.T) {
	t.Parallel()
	s := newReplacedShop(t)
	shop, second := s.anna.at("shop"), s.box("second")
	s.addWorker("w1", "8001")
	for _, name := range []string{"kept", "given"} {
		shop.Apply(fmt.Sprintf(copiedVolume, name))
		shop.Ctl("volume", "import", name, filepath.Dir(writeFile(t, "rows", "opened")))
		shop.AwaitSaying("has a copy", "why", "volume/"+name)
	}
	shop.Ctl("backup", "run", "offsite")
	s.block(s.first, s.bucket.Address)
	shop.Ctl("volume", "import", "kept", filepath.Dir(writeFile(t, "rows", "paid")))
	paid := time.Now()
	s.Await("the standby has what no backup has", func() bool {
		return slices.ContainsFunc(harness.Items[v1.Volume](s.first, "volumes"), func(v v1.Volume) bool {
			copied, _ := v.Status.Standby.CopyTime(time.Now())
			return v.Metadata.Name == "kept" && copied.After(paid)
		})
	})
	s.first.CutPower()
	harness.Must(t, s.first.Cut())
	progress := s.replace(second, "--skip", "volume/kept", "--accept-loss")
	if !strings.Contains(progress, "gives up: the copy of volume/given on its standby, node w1") {
		t.Error("the plan does not name the standby")
	}
	second.AwaitNodes(v1.NodeReady, "w1")
	shop.AwaitSaying("on node w1 may be newer", "why", "volume/given")
	shop.AwaitSaying("volume promote kept", "why", "volume/kept")
	shop.Ctl("volume", "promote", "kept", "--yes")
	shop.AwaitSaying("paid", "volume", "export", "kept")
}
