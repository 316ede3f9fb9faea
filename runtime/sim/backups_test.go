package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups/backupseries"
	"warren.io/warren/runtime/store"
)

// backedUpSite is a cluster with the volume db, the target offsite, and a model of the servers behind targets.
type backedUpSite struct {
	*Cluster
	db       *keeping
	rows     int                       // in the volume
	stored   map[string][]storedBackup // by subject and URL
	attempts int                       // to back up the volume
	// offline fails every round, and full every backup.
	offline, full error
}

type storedBackup struct {
	content string
	at      time.Time
}

const bucketURL = "s3://backups/shop"

func newBackedUpSite(seed uint64) *backedUpSite {
	w := New(Config{Seed: seed, Nodes: 3, Lag: 100 * time.Millisecond, StepTime: time.Second, Managers: 3})
	s := &backedUpSite{Cluster: w, db: watchKept(w), stored: map[string][]storedBackup{}}
	for i, n := range w.nodes {
		n.equip = func(a *equipment) {
			a.BackupSeries = backupHost{s, n}
			if i == 0 {
				a.Node.Role, a.Copies = v1.RoleManager, noCopies{}
			}
		}
		n.boot()
	}
	scenario{w}.keepSecret("passphrase")
	s.setURL(bucketURL)
	return s
}

// protectedSite returns a site whose database is on a worker, and is backed up.
func protectedSite(t *testing.T) (s *backedUpSite, node int) {
	t.Helper()
	s = newBackedUpSite(1)
	mustAll(t, s.notify(v1.TopicBackup), s.Run(10*time.Second))
	s.setNodeSpec(0, v1.NodeSpec{Unschedulable: true})
	s.setNodeSpec(2, v1.NodeSpec{Unschedulable: true})
	s.db.apply()
	mustAll(t, s.Run(30*time.Second), s.reports("Waiting 0/1"), s.Run(3*time.Minute), s.reports("Restorable 1/1"))
	return s, 1
}

func (s *backedUpSite) setURL(url string) {
	t := meta.New[v1.BackupTarget]("offsite")
	t.Spec = v1.BackupTargetSpec{
		URL: url, Every: meta.Duration(5 * time.Minute), Passphrase: v1.BackupPassphrase{Secret: "db", Key: "password"},
	}
	if strings.HasPrefix(url, "s3:") {
		t.Spec.Credentials = "db"
	}
	s.mustCommit(store.Op{Verb: store.Put, Key: t.Key(), Object: t, Guard: store.Any})
}

func (s *backedUpSite) reports(want string) error {
	o, err := s.store.Get(context.Background(), meta.Key{Kind: "BackupTarget", Name: "offsite"})
	if err != nil {
		return err
	}
	st := o.(*v1.BackupTarget).Status
	ready := st.Conditions.Find(v1.ConditionReady)
	if got := fmt.Sprintf("%s %d/%d", ready.Reason, st.Restorable, st.Volumes); got != want {
		return fmt.Errorf("the target reports %s (%s), want %s", got, ready.Message, want)
	}
	return nil
}

func (s *backedUpSite) holdsAllRows() error {
	all := s.stored[fmt.Sprint("volume/db ", bucketURL, s.db.volume().Metadata.UID)]
	if len(all) == 0 || all[len(all)-1].content != fmt.Sprint(s.rows) {
		return fmt.Errorf("backups = %v, want the last with %d rows", all, s.rows)
	}
	return nil
}

type backupHost struct {
	site *backedUpSite
	node *node
}

func (backupHost) RetainSeries([]string) error { return nil }

func (h backupHost) RunRound(_ context.Context, r backupseries.Round) (o backupseries.Outcome) {
	s, spec := h.site, &r.Series.Spec
	if !strings.HasPrefix(spec.Sealed, h.node.sealKey+":") {
		s.fail("node %s cannot open the keys of %s", h.node.name, r.Series.Key())
	}
	key, content := fmt.Sprint(spec.Source().Name, spec.VolumeUID), spec.Digest
	if r.BackUp && spec.Content == v1.BackupOfVolume {
		if r.Volume == nil || r.Volume.Status.Node != h.node.name {
			s.fail("node %s backs up a volume that it does not have", h.node.name)
		}
		s.attempts++
		content = fmt.Sprint(s.rows)
	}
	if s.offline != nil {
		return backupseries.Outcome{Unavailable: s.offline, Failed: s.offline}
	}
	all := s.stored[key]
	if changed := len(all) == 0 || all[len(all)-1].content != content; changed && r.BackUp {
		if o.Failed = s.full; s.full == nil {
			all = append(all, storedBackup{content, s.now})
		}
	}
	s.stored[key] = all
	if n := len(all); n > 0 {
		o.Found = v1.BackupInventory{Backups: n, ID: fmt.Sprint(n), Time: all[n-1].at, SameDisk: spec.StoredOn == h.node.name}
	}
	return o
}

func TestBackupsOfAnIdleSiteWriteNothing(t *testing.T) {
	s, node := protectedSite(t)
	mustAll(t, s.writesNothing(30*time.Minute))
	s.rows++
	mustAll(t, s.Run(5*time.Minute), s.holdsAllRows())

	before := s.attempts
	for range 10 {
		s.rows++
		s.RestartAgent(node, time.Second)
		mustAll(t, s.Run(10*time.Second))
	}
	if made := s.attempts - before; made > 1 {
		t.Errorf("restarts within one interval made %d backups", made)
	}
	mustAll(t, s.heard()())
}

func TestBackupsOfANodeThatIsCutOff(t *testing.T) {
	s, node := protectedSite(t)
	s.Cut(node, 20*time.Minute)
	mustAll(t, s.Run(2*time.Minute), s.reports("NodeDown 0/1"))
	mustAll(t, s.Run(6*time.Minute), s.reports("NodeDown 1/1")) // a manager has looked
	s.rows++
	mustAll(t, s.Run(6*time.Minute), s.holdsAllRows())
	mustAll(t, s.Run(10*time.Minute), s.reports("Restorable 1/1"))
	mustAll(t, s.heard("Failure offsite NodeDown", "Recovery offsite Recovered")())
}

func TestBackupsToAFailingTarget(t *testing.T) {
	s, _ := protectedSite(t)
	s.offline = errors.New("no route")
	mustAll(t, s.Run(7*time.Minute), s.reports("BackupUnavailable 0/1"))
	before := s.attempts
	mustAll(t, s.writesNothing(20*time.Minute))
	if s.attempts != before {
		t.Errorf("%d attempts paused the tasks while the target was known to be unreachable", s.attempts-before)
	}
	s.offline, s.full = nil, errors.New("full")
	s.rows++
	mustAll(t, s.Run(6*time.Minute), s.reports("BackupFailed 1/1"))
	clear(s.stored)
	mustAll(t, s.Run(6*time.Minute), s.reports("BackupFailed 0/1"))
	s.full = nil
	mustAll(t, s.Run(6*time.Minute), s.reports("Restorable 1/1"), s.holdsAllRows())
}

func TestBackupsFollowTheURL(t *testing.T) {
	s, node := protectedSite(t)
	for _, step := range [][2]string{
		{"node://nowhere", "NodeMissing 0/1"},
		{"node://" + s.nodes[node].name, "SameDisk 0/1"},
		{"node://" + s.nodes[2].name, "Restorable 1/1"},
	} {
		s.setURL(step[0])
		mustAll(t, s.Run(20*time.Second), s.reports(step[1]))
	}
	s.Cut(2, time.Hour)
	mustAll(t, s.Run(time.Minute), s.reports("NodeDown 0/1"))
}

// TestBackupsCatchUp moves, restores and deletes the volume while nodes fail.
func TestBackupsCatchUp(t *testing.T) {
	each(t, func(seed uint64) error {
		s := newBackedUpSite(seed)
		err := s.db.live(time.Minute)
		s.rows++
		if err := errors.Join(err, s.Run(8*time.Minute), s.reports("Restorable 1/1"), s.holdsAllRows()); err != nil {
			return fmt.Errorf("seed %d: %w", seed, err)
		}
		return nil
	})
}
