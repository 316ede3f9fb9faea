//go:build e2e

package cluster

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
)

// TestBackupsOfAnotherCluster sets up a blank machine with the target of a site that has died.
func TestBackupsOfAnotherCluster(t *testing.T) {
	t.Parallel()
	server := backupservers.S3(t, t.TempDir())
	old := newDoomedSite(t, server)
	oldID := harness.Items[v1.Cluster](old.m, "clusters")[0].Spec.ID
	blank := backedUpSite{Cluster: old.Cluster, m: old.x}
	blank.m.StartCluster()
	blank.m.ImportImage(blank.m)
	posted := blank.subscribe("OtherCluster")
	blank.m.Apply(rows, "--wait")
	blank.applyTarget("offsite", server.URL, "credentials: offsite, excludeVolumes: [db]", server.Credentials)
	blank.m.AwaitOutput("(?s)cluster "+oldID+".*site replace.*warren recover.*--accept-loss", "why", "backuptarget/offsite")
	blank.Await("the finding is posted", posted)

	if out := old.m.Ctl("backup", "run", "offsite"); strings.Contains(out, "first backup") {
		t.Errorf("the site that was there first reports the other:\n%s", out)
	}
	old.lose(old.m, old.a)
	r := blank.m.Try("volume", "restore", "db", "--from", "backuptarget/offsite")
	advice := regexp.MustCompile(`warrenctl (volume restore db --from .* --site ` + oldID + `) --passphrase-file`).FindStringSubmatch(r.Stderr)
	if r.OK() || advice == nil {
		t.Fatalf("volume restore: %vwant the command that restores the backups of %s", r, oldID)
	}
	blank.m.Ctl(append(strings.Fields(strings.ReplaceAll(advice[1], "'", "")), "--credentials-file", server.CredentialsDir(t))...)
	blank.Await("db has its row", func() bool {
		tasks := harness.Items[v1.Task](blank.m, "tasks")
		return len(tasks) > 0 && requestRows(blank.m, http.MethodGet, tasks[len(tasks)-1].Status.Address) == "1"
	})

	blank.applyTarget("offsite", server.URL, "credentials: offsite", server.Credentials)
	blank.m.Ctl("backup", "run", "offsite")
	blank.m.KillWarren()
	blank.m.Start("run")
	blank.m.AwaitOutput(`offsite +OtherCluster +1/1`, "get", "backuptargets")
	if errs := blank.m.Try("volume", "restore", "db", "--from", "offsite", "--site", oldID).Stderr; !strings.Contains(errs, "need the URL") {
		t.Errorf("volume restore with a backup of its own: got %q, want a warning", errs)
	}
	blank.m.Ctl("backup", "run", "offsite", "--accept-loss")
	blank.m.AwaitOutput(`offsite +Restorable +1/1`, "get", "backuptargets")
}
