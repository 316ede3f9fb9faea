//go:build e2e

package cluster

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	ggcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/artifacts"
	"warren.io/warren/e2e/backupservers"
	"warren.io/warren/e2e/harness"
)

// doomedSite has the volume till on its manager m and the volume db on its worker a. x is a new machine.
type doomedSite struct {
	*harness.Cluster
	m, a, x *harness.Node
	from    []string // the flags that open its target
}

// newDoomedSite returns a site whose backups have one row in each volume. A directory is a server without credentials.
func newDoomedSite(t *testing.T, server backupservers.Server) doomedSite {
	c := harness.New(t)
	return startDoomedSite(c, c.Add("m"), c.Add("a"), server)
}

func startDoomedSite(c *harness.Cluster, manager, worker *harness.Node, server backupservers.Server) doomedSite {
	t := c.T
	s := doomedSite{c, manager, worker, c.Add("x"), []string{"--from", server.URL}}
	s.x.Env = append(s.x.Env, "WARREN_PASSPHRASE=correct horse battery")
	secret, login := "pass: correct horse battery", ""
	if server.Credentials != nil {
		for _, m := range []*harness.Node{s.m, s.a, s.x} {
			server.ServeOn(t, m.Host)
		}
		for key, value := range server.Credentials {
			secret += fmt.Sprintf(", %s: %q", key, value)
		}
		login = ", credentials: vault"
		s.from = append(s.from, "--credentials-file", server.CredentialsDir(t))
		s.m.StartManager()
	} else {
		s.m.StartManager("--allow-host-path", server.URL)
	}
	s.m.AwaitNodes(v1.NodeReady, "m")
	s.a.Join(s.m)
	s.m.AwaitNodes(v1.NodeReady, "a")
	s.m.Ctl("image", "import", artifacts.HelloTar)
	for name, m := range map[string]*harness.Node{"db": s.a, "till": s.m} {
		pinned := strings.Replace(rows, "\n---", "\nspec: {node: "+m.Name+"}\n---", 1)
		s.m.Apply(strings.ReplaceAll(pinned, "db", name))
		requestRows(m, http.MethodPost, s.serves(m, name, "0"))
	}
	s.m.Apply(fmt.Sprintf(`{apiVersion: warren.io/v1, kind: Secret, metadata: {name: vault}, spec: {stringData: {%s}}}`, secret))
	s.m.Apply(fmt.Sprintf("apiVersion: warren.io/v1\nkind: BackupTarget\nmetadata: {name: offsite}\n"+
		"spec: {url: %q, passphrase: {secret: vault, key: pass}%s}\n", server.URL, login))
	s.Await("all four parts have a backup", func() bool {
		s.m.Try("backup", "run", "offsite")
		done := 0
		for _, series := range harness.Items[v1.BackupSeries](s.m, "backupseries") {
			done += min(1, series.Status.Found.Backups)
		}
		return done == 4
	})
	return s
}

// serves waits until a service has a number of rows on a machine, and returns the address of its task.
func (s doomedSite) serves(m *harness.Node, service, count string) (address string) {
	s.T.Helper()
	node := strings.Replace(m.Name, "x", "m", 1)
	s.Await(service+" has "+count+" rows on "+m.Name, func() bool {
		for _, task := range harness.Items[v1.Task](m, "tasks") {
			address = task.Status.Address
			runs := task.Spec.Service == service && task.Spec.Node == node && task.Status.Ready
			if runs && requestRows(m, http.MethodGet, address) == count {
				return true
			}
		}
		return false
	})
	return address
}

func (s doomedSite) lose(all ...*harness.Node) {
	for _, m := range all {
		if err := m.Cut(); err != nil {
			s.T.Fatal(err)
		}
		m.KillWarren()
	}
}

func (s doomedSite) recover(succeeds bool, want string, flags ...string) {
	s.T.Helper()
	r := s.x.Warren(append(append([]string{"recover"}, s.from...), flags...)...)
	if r.OK() != succeeds || !strings.Contains(r.Text(), want) {
		s.T.Fatalf("recover %q = %v, want success: %v, and %q in:\n%s", flags, r.Err, succeeds, want, r.Text())
	}
	s.T.Logf("%s", r.Text())
}

// restoreOnWorker leaves the worker with a row that no backup has.
func (s doomedSite) restoreOnWorker() {
	requestRows(s.a, http.MethodPost, s.serves(s.a, "db", "1"))
	s.m.Ctl("volume", "restore", "db", "--from", "offsite")
	requestRows(s.a, http.MethodPost, s.serves(s.a, "db", "1"))
}

func (s doomedSite) recoverAll() {
	s.recover(false, "volume/db on node a, which may have survived")
	s.recover(true, "was on node a", "--accept-loss")
	s.x.Start("run", "--listen", s.x.APIAddress())
	s.x.AwaitNodes(v1.NodeReady, "m")
	s.serves(s.x, "till", "1")
	s.serves(s.x, "db", "1")
}

// TestSiteRecovery brings a site of two machines back on a third. Then the worker turns out to have survived.
func TestSiteRecovery(t *testing.T) {
	t.Parallel()
	s := newDoomedSite(t, backupservers.Server{URL: t.TempDir()})
	s.restoreOnWorker()
	s.lose(s.m)
	s.recover(false, "node a may still run")
	s.recover(true, "stays on node a", "--keep-node", "a", "--lost-node", "m", "--dry-run")
	s.lose(s.a)
	s.recoverAll()

	newer := s.rowsOnWorker()
	if err := s.a.Heal(); err != nil {
		t.Fatal(err)
	}
	s.a.Start("run", "--managers", s.x.APIAddress())
	s.x.AwaitNodes(v1.NodeReady, "a")
	s.Await("the worker has stopped its task", func() bool { return len(harness.Items[v1.Task](s.a, "tasks")) == 0 })
	s.Await("it offers its data", func() bool { return strings.Contains(s.x.Ctl("volume", "kept"), "db-") })
	if why := s.x.AwaitSaying("on node a may be newer", "why", "volume/db"); !strings.Contains(why, "volume adopt db db-") {
		t.Errorf("why names no way to the newer data:\n%s", why)
	}
	for _, v := range harness.Items[v1.Volume](s.x, "volumes") {
		if v.Status.Node != "m" || v.Status.Move.To != "" {
			t.Errorf("volume %s has the status %+v, want it to stay on m", v.Metadata.Name, v.Status)
		}
	}
	s.x.Ctl("volume", "move", "db", "--to", "a")
	s.serves(s.a, "db", "1")
	kept, _ := filepath.Glob(s.a.DataDir + "/volumes/kept/db-*/data/rows")
	if len(kept) != 1 {
		t.Fatalf("kept data after a move to the survivor = %q, want its own", kept)
	}
	if got, err := os.ReadFile(kept[0]); string(got) != newer {
		t.Errorf("the survivor's rows = %q, %v, want %q", got, err, newer)
	}
}

// TestRehearsal tries the backups of a site that works, on a machine that reaches it and its target.
func TestRehearsal(t *testing.T) {
	t.Parallel()
	target := t.TempDir()
	s := newDoomedSite(t, backupservers.Server{URL: target})
	s.recover(false, "--rehearse", "--lost-node", "m", "--lost-node", "a")
	s.recover(true, "is a rehearsal", "--rehearse")
	s.x.Start("run", "--listen", s.x.APIAddress(), "--allow-host-path", target)
	s.x.AwaitNodes(v1.NodeReady, "m")
	requestRows(s.x, http.MethodPost, s.serves(s.x, "db", "1"))
	s.serves(s.x, "till", "1")

	address := s.x.Address.Addr().As4()
	address[3] = 250
	floating := netip.AddrFrom4(address).String()
	s.x.Apply("{apiVersion: warren.io/v1, kind: FloatingAddress, metadata: {name: shop}, spec: {address: " + floating + "}}")
	s.x.Apply("{apiVersion: warren.io/v1, kind: Cluster, metadata: {name: warren}, spec: {allow: [HostNetwork]}}")
	s.x.Apply("{apiVersion: warren.io/v1, kind: Service, metadata: {name: scale}, spec: {image: 'warren.io/hello:1', hostNetwork: true}}")
	s.x.AwaitSaying("does not start in a rehearsal", "why", "service/scale")
	if rules := s.x.Run("", "nft", "list", "ruleset").Out; !strings.Contains(rules, "warren-fences") {
		t.Errorf("the tasks of the copy have no fence:\n%s", rules)
	}
	if held := s.x.Ctl("get", "node/m", "-o", "yaml"); strings.Contains(held, "floatingAddresses") {
		t.Errorf("the copy competes for a floating address:\n%s", held)
	}
	s.recover(false, "try: warren recover with --rehearse", "--dry-run") // a second site on the target would need --site
	s.serves(s.a, "db", "1")
	s.m.Ctl("backup", "run", "offsite")
}

// TestRecoveryOfEarlierImport recovers a service that runs an image whose tag has moved on.
func TestRecoveryOfEarlierImport(t *testing.T) {
	t.Parallel()
	target := t.TempDir()
	s := newDoomedSite(t, backupservers.Server{URL: target})
	importVersion := func(version int) {
		archive := filepath.Join(t.TempDir(), "app.tar")
		img, err := mutate.CreatedAt(artifacts.HelloImage(t), ggcr.Time{Time: time.Unix(int64(version), 0)})
		if err == nil {
			err = tarball.WriteToFile(archive, name.MustParseReference("app:1"), img)
		}
		if err != nil {
			t.Fatal(err)
		}
		s.m.Ctl("image", "import", archive)
	}
	runs := func(m *harness.Node) (digest string) {
		for _, task := range harness.Items[v1.Task](m, "tasks") {
			if task.Spec.Service == "app" && task.Status.Ready {
				digest = task.Status.ImageDigest
			}
		}
		return digest
	}
	s.m.Ctl("node", "cordon", "a")
	importVersion(1)
	s.m.Ctl("service", "create", "app", "--image", "app:1")
	first := runs(s.m)
	for version := 2; version <= 4; version++ {
		importVersion(version)
		s.m.Ctl("rollout", "restart", "service/app", "--wait")
	}
	importVersion(5)
	s.Await("the first version is gone", func() bool {
		return !slices.ContainsFunc(harness.Items[v1.Node](s.m, "nodes"), func(n v1.Node) bool { return slices.Contains(n.Status.Images, first) })
	})
	if stderr := s.m.Try("rollout", "undo", "service/app", "--to", "1").Stderr; !strings.Contains(stderr, "no node has that image") {
		t.Fatalf("an undo to an image that is gone says: %s", stderr)
	}
	want := runs(s.m)
	for _, removal := range []string{"image rm app:1", "image rm --all app:1", "delete imagecopies --all"} {
		checkRefusal(s.m, "image tag app@"+want, "", strings.Fields(removal)...)
	}
	s.m.Ctl("backup", "run", "offsite")
	s.lose(s.m, s.a)
	runOnX := func(flags ...string) {
		s.x.Start(append([]string{"run", "--listen", s.x.APIAddress()}, flags...)...)
		s.x.AwaitNodes(v1.NodeReady, "m")
		s.x.Ctl("scale", "service/app", "--replicas", "2") // the status of the first task may be from the backup
		s.Await("a new task runs the earlier import", func() bool {
			return slices.ContainsFunc(harness.Items[v1.Task](s.x, "tasks"), func(task v1.Task) bool {
				return task.Spec.Slot == 2 && task.Status.Ready && task.Status.ImageDigest == want
			})
		})
	}
	s.recover(true, "3 of 3", "--accept-loss")
	runOnX("--allow-host-path", target)
	s.x.Ctl("backup", "run", "offsite")
	s.x.Ctl("image", "tag", "app@"+want, "kept:1")
	s.x.Ctl("image", "rm", "app:1")
}

// TestRecoveryKeepsDataThatHasMoved follows the remedy for a volume that has come to this machine since the backups.
func TestRecoveryKeepsDataThatHasMoved(t *testing.T) {
	t.Parallel()
	target, earlier := t.TempDir(), t.TempDir()
	s := newDoomedSite(t, backupservers.Server{URL: target})
	if err := os.CopyFS(earlier, os.DirFS(target)); err != nil {
		t.Fatal(err)
	}
	s.m.Ctl("volume", "move", "db", "--to", "m")
	requestRows(s.m, http.MethodPost, s.serves(s.m, "db", "1"))
	s.lose(s.a)
	s.m.CutPower()
	s.m.Env = s.x.Env
	s.x, s.from = s.m, []string{"--from", earlier, "--force", "--lost-node", "a"}
	s.recover(false, "--skip volume/db, and then warrenctl volume adopt")
	s.recover(true, "volume/db", "--skip", "volume/db")
	s.m.StartManager()
	kept := strings.TrimSpace(s.m.AwaitSaying("db-", "volume", "kept", "-o", "name"))
	s.m.AwaitSaying("node rm a --yes-lose-volumes", "volume", "adopt", "db", kept)
	s.m.AwaitNodes(v1.NodeDown, "a")
	s.m.Ctl("node", "rm", "a", "--yes-lose-volumes")
	s.m.Ctl("volume", "adopt", "db", kept)
	s.m.KillWarren()
	s.from = nil
	s.recover(true, "", "--stop-unknown") // the recovered state does not know the task that came with the move
	s.m.StartManager()
	s.serves(s.m, "db", "2")
}

func (s doomedSite) rowsOnWorker() string {
	files, _ := filepath.Glob(s.a.DataDir + "/volumes/db-*/data/rows")
	data, err := os.ReadFile(strings.Join(files, ""))
	if err != nil {
		s.T.Fatal(err)
	}
	return string(data)
}

// TestSiteRecoveryFromServer restores a volume, and then the whole site, from a real SFTP server.
func TestSiteRecoveryFromServer(t *testing.T) {
	t.Parallel()
	s := newDoomedSite(t, backupservers.SFTP(t, t.TempDir()))
	s.restoreOnWorker()
	s.lose(s.m, s.a)
	s.recoverAll()
	s.x.AwaitCtl("backup", "run", "offsite")
	s.recover(false, "choose one", "--dry-run")
}
