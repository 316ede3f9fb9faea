//go:build e2e

package guides

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/cluster/removal"
)

const newPassphrase = "another long passphrase of your own"

func TestStolenOnlyManager(t *testing.T) {
	t.Parallel()
	s := newTheft(t, "n1", "spare")
	n1, spare := s.machines["n1"], s.machines["spare"]
	s.replace("n1, n2, n3", "n1")
	s.skip("Join the machines", "If a manager is left")
	s.follow("Install", "Run the application")
	s.lose(n1)

	s.write("spare.config", "") // its name comes from the backup
	spare.Env = append(spare.Env, "WARREN_PASSPHRASE=a long passphrase of your own")
	s.restoreWithOfficeKey()
	awaitRow(spare, "db")
	s.machines["n1"] = spare
	s.replace("secrets n3", "secrets n1")
	s.shutOut(spare)
}

func TestStolenManagerOfThree(t *testing.T) {
	t.Parallel()
	s := newTheft(t, "n1", "n2", "n3")
	n1, n2 := s.machines["n1"], s.machines["n2"]
	s.skip("Restore the site", "If no manager is left")
	s.follow("Install", "Join the machines")
	n1.AwaitNodes(v1.NodeReady, "n1", "n2", "n3")
	n1.Ctl("node", "cordon", "n3") // the guide for a dead machine has the loss of a volume
	s.follow("Run the application")
	n1.Ctl("node", "uncordon", "n3")
	s.lose(s.machines["n3"])

	n1.AwaitNodes(v1.NodeDown, "n3")
	if errs := n1.Try("cluster", "unlock-key", "--rotate").Stderr; !strings.Contains(errs, "node rm n3") {
		t.Errorf("a new unlock key while n3 is a manager: got %q, want a refusal", errs)
	}
	s.follow("If a manager is left")
	s.shutOut(n1)

	n2.KillWarren()
	n2.Start("run")
	n2.AwaitCtl("create", "secret", "db", "--overwrite", "--from-literal", "password=third")
}

// theft is the production site, which loses a manager.
type theft struct {
	*reader
	bucket  backupservers.Bucket
	office  *harness.Node
	disk    oldDisk
	earlier []string // the backups from before the key was revoked
}

func newTheft(t *testing.T, machines ...string) *theft {
	s := &theft{reader: newReader(t, "production", "dead-machine", "stolen-machine")}
	s.skip("Work from your laptop", "See what is lost", "Remove the node", "Take over")
	s.skip("If it came from a fleet's image") // see TestRestoredRelay in e2e/sites
	s.bucket = backupservers.Versioned(t, t.TempDir())
	for _, name := range append(machines, "office") {
		s.bucket.Site.ServeOn(t, s.add(name).Host)
	}
	s.office = s.machines["office"]
	s.replace("192.0.2.1", s.machines["n1"].Address.Addr().String())
	s.replace("/usr/share/warren/hello.tar", artifacts.HelloTar)
	s.replace("https://s3.example.org", "http://"+s.bucket.Site.Address)
	s.replace("https://ops.example.org", serveWebhook(s.office))
	s.replace("credentials: offsite", "credentials: offsite\n  appendOnly: true")
	old, next := s.bucket.Site.Credentials, s.bucket.NextSite.Credentials
	s.replace("AWS_ACCESS_KEY_ID=OFFICE_ID AWS_SECRET_ACCESS_KEY=OFFICE_SECRET", strings.Join(s.bucket.Office.Env(), " "))
	s.replace("=KEY_ID", "="+string(old["accessKeyID"]))
	s.replace("=SECRET_KEY", "="+string(old["secretAccessKey"]))
	s.replace("NEW_KEY_ID", string(next["accessKeyID"]))
	s.replace("NEW_SECRET_KEY", string(next["secretAccessKey"]))
	s.write("password", "second")
	return s
}

// lose backs up the site, takes a machine away, and revokes its key for the bucket.
func (s *theft) lose(n *harness.Node) {
	n1 := s.machines["n1"]
	n1.Ctl("volume", "import", "db", dataWithRow(s.T))
	n1.Ctl("create", "secret", "db", "--from-literal", "password=first")
	s.follow("Add backups and alerts")
	n.CutPower()
	harness.Must(s.T, n.Cut())
	s.disk = copyDisk(n)
	if len(s.backups(s.disk.bucketLogin(), s.disk.passphrase())) == 0 {
		s.T.Fatal("the old disk opens no backups to begin with")
	}
	s.bucket.Revoke(s.T, s.bucket.Site)
	s.earlier = s.backups(s.bucket.Office.Env(), s.disk.passphrase())
}

// restoreWithOfficeKey follows the guide for a dead machine, with the lines that the guide for a stolen one changes.
func (s *theft) restoreWithOfficeKey() {
	const dead, stolen = "Restore the site", "If no manager is left"
	lines := regexp.MustCompile(`export .*\nwarren recover .*`)
	s.sections[dead] = lines.ReplaceAllLiteralString(s.sections[dead], lines.FindString(s.sections[stolen]))
	s.skip(stolen)
	s.replace("2026-11-01T09:00:00Z", time.Now().UTC().Format(time.RFC3339))
	s.follow(dead)
}

// shutOut follows the rest of the guide on a manager, and checks what the old disk opens before and after.
func (s *theft) shutOut(m *harness.Node) {
	t := s.T
	s.follow("See what it knew")
	want := []string{
		"Authority private-key", "Authority unlock-key", "Authority data-key", "Secret password",
		"Secret accessKeyID", "Secret passphrase", "Secret secretAccessKey", "Issuer private-key", "Certificate private-key",
	}
	if got := s.unchanged(m); !slices.Equal(got, want) {
		t.Errorf("unchanged at first: got %q, want %q", got, want)
	}
	if !s.logsIn(m, s.disk.keys, "admin") || len(s.disk.opens(s.state(m))) == 0 {
		t.Fatal("the old disk is of no use even before the guide, so the test would prove nothing")
	}

	s.follow("Replace the keys of the cluster", "Back up with a new passphrase", "Change the rest")
	m.Await("all that the machine knew has changed", func() bool { return len(s.unchanged(m)) == 0 })
	if !s.logsIn(m, filepath.Join(m.DataDir, "keys"), "admin") {
		t.Error("the new admin.key does not log in")
	}
	for _, name := range []string{"admin", "node"} {
		if s.logsIn(m, s.disk.keys, name) {
			t.Errorf("%s.key of the old disk still logs in", name)
		}
	}
	if opened := s.disk.opens(s.state(m)); len(opened) > 0 {
		t.Errorf("the old disk still opens %q", opened)
	}
	s.checkBackups(m)
}

func (s *theft) checkBackups(m *harness.Node) {
	t, url, office := s.T, s.bucket.Office.URL, s.bucket.Office.Env()
	const laterRow = "a later order\n"
	s.write("rows", strings.TrimSpace(laterRow))
	m.Ctl("cp", filepath.Join(s.dir, "rows"), "service/db:/data/rows")
	m.Ctl("backup", "run", "offsite")

	s.useBucket(s.disk.bucketLogin(), s.disk.passphrase())
	if s.office.Try("backup", "list", url).OK() {
		t.Error("the old key still reads the bucket")
	}
	// The rest holds even for a thief who has got a copy of the bucket.
	if got := s.backups(office, s.disk.passphrase()); !slices.Equal(got, s.earlier) {
		t.Errorf("the old passphrase opens the backups %q, want exactly the earlier ones, %q", got, s.earlier)
	}
	for passphrase, want := range map[string]string{s.disk.passphrase(): row, newPassphrase: laterRow} {
		s.useBucket(office, passphrase)
		dir := filepath.Join(t.TempDir(), "db")
		s.office.Ctl("backup", "extract", url, "volume/db", "--to", dir)
		if got, err := os.ReadFile(filepath.Join(dir, "rows")); string(got) != want {
			t.Errorf("rows with %q: got %q, %v; want %q", passphrase, got, err, want)
		}
	}
}

func (s *theft) useBucket(login []string, passphrase string) {
	s.office.Env = slices.Concat(s.office.Env, login, []string{"WARREN_PASSPHRASE=" + passphrase})
}

// backups returns the IDs of the complete backups that a passphrase opens.
func (s *theft) backups(login []string, passphrase string) (ids []string) {
	s.useBucket(login, passphrase)
	var list struct {
		Backups []struct{ ID, Problem string }
	}
	harness.Must(s.T, json.Unmarshal([]byte(s.office.Ctl("backup", "list", s.bucket.Office.URL, "--all", "-o", "json")), &list))
	for _, b := range list.Backups {
		if b.Problem == "" {
			ids = append(ids, b.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

func (s *theft) unchanged(m *harness.Node) (keys []string) {
	var list struct{ Items []removal.Exposure }
	harness.Must(s.T, json.Unmarshal([]byte(m.Ctl("node", "secrets", s.disk.node, "-o", "json")), &list))
	for _, e := range list.Items {
		if e.IsOpen() {
			keys = append(keys, e.Object.Kind+" "+e.Key)
		}
	}
	return keys
}

// logsIn reports whether a manager accepts a certificate in a directory. warrenctl would not even send an outdated one.
func (s *theft) logsIn(m *harness.Node, keys, name string) bool {
	pair := filepath.Join(keys, name)
	r := s.office.Run("", "curl", "--fail", "--no-progress-meter", "--insecure",
		"--cert", pair+".crt", "--key", pair+".key", "https://"+m.APIAddress()+"/v1/nodes")
	s.T.Logf("login with %s: %v", pair, r)
	return r.OK()
}

// state returns the objects as they are stored, and their unlock key.
func (s *theft) state(m *harness.Node) (objects []meta.Object, unlockKey string) {
	file := filepath.Join(s.T.TempDir(), "state")
	s.write("passphrase", newPassphrase)
	m.Ctl("backup", "create", "-o", file, "--passphrase-file", filepath.Join(s.dir, "passphrase"))
	b, err := backup.Open(file, newPassphrase)
	harness.Must(s.T, err)
	objects, err = b.Decode(v1.Kinds)
	harness.Must(s.T, err)
	at := slices.IndexFunc(b.Files, func(f backup.File) bool { return f.Name == "unlock.key" })
	return objects, strings.TrimSpace(string(b.Files[at].Data))
}
