package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/volumebackup"
)

func hour(n int) time.Time { return time.Date(2026, 11, 1, n, 0, 0, 0, time.UTC) }

func made(id string, site Site, of Subject, uid int64, at int, ancestors ...string) Backup {
	return Backup{ID: id, Site: site, Of: of, UID: uid, Time: hour(at).Add(time.Millisecond), Node: "n2", Ancestors: ancestors}
}

func broken(b Backup) Backup {
	b.Problem = "object x is missing"
	return b
}

func archived(b Backup) Backup {
	b.Problem, b.Archived = "the data is in an archive", true
	return b
}

func TestChoose(t *testing.T) {
	const db = "volume/db"
	old, good := made("old", "A@0", db, 7, 1), made("good", "A@0", db, 7, 2)
	twin, rebuilt := made("twin", "A@9", db, 7, 3), made("rebuilt", "B@0", db, 7, 3)
	for name, c := range map[string]struct {
		all    []Backup
		choice Choice
		want   string
	}{
		"newest":            {[]Backup{good, old}, Choice{}, "=good"},
		"clock set back":    {[]Backup{old, good}, Choice{}, "=old"},
		"time as listed":    {[]Backup{good, old}, Choice{At: hour(1)}, "=old"},
		"too early":         {[]Backup{good, old}, Choice{At: hour(0)}, "the oldest is from"},
		"by ID":             {[]Backup{twin, good, old}, Choice{ID: "old"}, "=old"},
		"twins":             {[]Backup{twin, good}, Choice{Site: "A"}, "--site A@9"},
		"chosen twin":       {[]Backup{twin, good}, Choice{Site: "A@0"}, "=good"},
		"own twin":          {[]Backup{twin, good}, Choice{own: "A@0"}, "=good"},
		"before recovery":   {[]Backup{twin, good}, Choice{own: "A@9", At: hour(2)}, "=good"},
		"recovered twice":   {[]Backup{good, twin}, Choice{own: "A@10"}, "=twin"},
		"set up empty":      {[]Backup{good, rebuilt}, Choice{own: "B@0"}, "--site A@0"},
		"started anew":      {[]Backup{made("new", "A@0", db, 9, 3), good}, Choice{}, "--backup good"},
		"got its kept data": {[]Backup{made("new", "A@0", db, 9, 3, "A/db-7"), good}, Choice{}, "=new"},
		"damaged":           {[]Backup{broken(good), old}, Choice{}, "--backup old"},
		"archived":          {[]Backup{archived(good)}, Choice{}, "cannot be read yet"},
	} {
		b, err := Catalog{Backups: c.all}.Choose(c.choice)
		if got := fmt.Sprint("=", b.ID, " ", err); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestSetTime(t *testing.T) {
	random, zone := rand.New(rand.NewPCG(1, 2)), time.FixedZone("shop", 7200)
	now := hour(12).In(zone)
	for range 200 {
		age := time.Duration(random.IntN(1e6)) * time.Minute
		want := now.Add(-age)
		for _, text := range []string{age.String(), want.UTC().Format(time.RFC3339), want.Format("2006-01-02 15:04")} {
			var w, cut Choice
			if err := w.SetTime(text, now); err != nil || !w.At.Equal(want) {
				t.Fatalf("SetTime(%q) = %v, %v, want %v", text, w.At, err, want)
			}
			if text = text[:random.IntN(len(text))]; cut.SetTime(text, now) == nil && cut.At.IsZero() {
				t.Fatalf("SetTime(%q) sets no limit", text)
			}
		}
	}
}

// shop is a state at revision 20 whose volume db is about to move from n2 to n3, and to be reset.
type shop struct {
	Options
	db      *v1.Volume
	more    []meta.Object
	backups []Backup
	here    bool
	alive   string
}

func (s *shop) plan(t *testing.T) (string, []meta.Object) {
	n1, n2, reset := meta.New[v1.Node]("n1"), meta.New[v1.Node]("n2"), meta.New[v1.VolumeOperation]("reset")
	n1.Status.Address, n2.Status.Endpoints, reset.Spec.Volume = "n1", []string{"n2"}, "db"
	p, err := NewPlan(Catalog{Backups: append(s.backups, made("state", Site(cmp.Or(s.Site, "A@0")), State, 0, 1))}, s.Options)
	if err == nil {
		err = p.Complete(append(s.more, n1, n2, s.db, reset), 20, Machine{"n1", func(string) bool { return s.here }})
	}
	if err == nil {
		err = p.CheckSurvivors(t.Context(), func(_ context.Context, address string) bool { return address == s.alive })
	}
	if err != nil {
		return err.Error(), nil
	}
	return p.Describe(hour(12)) + strings.Join(p.Warnings, "\n"), p.Apply(1000)
}

func newShop() *shop {
	db := meta.New[v1.Volume]("db")
	db.Metadata.UID, db.Spec.Node = 7, "n3"
	db.Status = v1.VolumeStatus{Node: "n2", Made: true, Move: v1.VolumeMove{Turn: 3, To: "n3", Leftovers: map[string]int64{"n4": 2}}}
	return &shop{db: db, backups: []Backup{made("new", "A@0", "volume/db", 7, 3), made("old", "A@0", "volume/db", 7, 2)}}
}

func TestPlan(t *testing.T) {
	image := meta.New[v1.ImageCopy]("web")
	image.Spec = v1.ImageCopySpec{Name: "web", Digest: "1", Imported: true}
	undone := meta.New[v1.Service]("undone")
	undone.Spec.Image = "web@0"
	images := func(digest string, at int) Backup {
		b := made(digest, "A@0", Images, 0, at)
		b.stored.Meta, _ = json.Marshal(SiteMeta{Images: []v1.ImageCopySpec{{Name: "web", Digest: digest}}})
		return b
	}
	manager := meta.New[v1.Node]("n5")
	manager.Status.Role, manager.Status.Address = v1.RoleManager, "n5"
	bound := meta.New[v1.Service]("printer")
	bound.Spec.Placement.Constraints = []string{"node.name == n2"}
	for name, c := range map[string]struct {
		change     func(*shop)
		want, node string
	}{
		"archived":        {func(s *shop) { s.backups[0] = archived(s.backups[0]) }, "T03:00:00Z cannot be read", "n1"},
		"all lost":        {func(*shop) {}, "8h\t0B\twas on node n2", "n1"},
		"earlier":         {func(s *shop) { s.At = hour(2) }, "T02:00", "n1"},
		"damaged":         {func(s *shop) { s.backups[0] = broken(s.backups[0]) }, "T02:00", "n1"},
		"another volume":  {func(s *shop) { s.db.Metadata.UID = 9 }, "MISSING", "n2"},
		"twin":            {func(s *shop) { s.backups[0].Site = "A@9" }, "choose one", "n2"},
		"survivor":        {func(s *shop) { s.alive = "n2" }, "--keep-node n2", "n2"},
		"manager lives":   {func(s *shop) { s.alive = "n1" }, "try: --lost-node n1", "n2"},
		"kept survivor":   {func(s *shop) { s.alive, s.KeepNodes = "n2", []string{"n2"} }, "stays on node n2", "n2"},
		"address reused":  {func(s *shop) { s.alive, s.LostNodes = "n2", []string{"n2"} }, "was on node n2", "n1"},
		"typing error":    {func(s *shop) { s.KeepNodes = []string{"m2"} }, `no node "m2"`, "n2"},
		"data is here":    {func(s *shop) { s.here, s.db.Status.Node = true, "n1" }, "keeps the data", "n1"},
		"stale data here": {func(s *shop) { s.here, s.db.Status.Node, s.backups[0].stored.Turn = true, "n1", 4 }, "was on node n2", "n1"},
		"used later":      {func(s *shop) { s.db.Status = v1.VolumeStatus{} }, "was on node n2", "n1"},
		"skipped":         {func(s *shop) { s.db.Status, s.Skip = v1.VolumeStatus{}, []string{"volume/db"} }, "skipped", "n2"},
		"created later":   {func(s *shop) { s.backups[0] = made("x", "A@0", "volume/new", 21, 3) }, "kept data new-21", "n1"},
		"constraint":      {func(s *shop) { s.more = []meta.Object{bound} }, "service printer cannot run", "n1"},
		"no image":        {func(s *shop) { s.more = []meta.Object{image} }, "image web is not restored", "n1"},
		"earlier epoch":   {func(s *shop) { s.Site = "A@10" }, "was on node n2; from site A@0", "n1"},
		"latest epoch":    {func(s *shop) { s.Site, s.backups[1].Site = "A@10", "A@9" }, "from site A@9", "n1"},
		"own epoch":       {func(s *shop) { s.Site, s.backups[1].Site = "A@10", "A@10" }, "T02:00", "n1"},
		"later epoch":     {func(s *shop) { s.Site, s.backups[0].Site = "A@9", "A@10" }, "T02:00", "n1"},
		"another cluster": {func(s *shop) { s.Site = "B@10" }, "MISSING", "n2"},
		"turn of another epoch": {func(s *shop) {
			s.Site, s.here, s.db.Status.Node, s.backups[0].stored.Turn = "A@10", true, "n1", 4
		}, "keeps the data", "n1"},
		"images of an earlier epoch": {func(s *shop) {
			s.Site, s.more, s.backups = "A@10", []meta.Object{image}, append(s.backups, images("1", 4))
		}, "1 of 1; from site A@0", "n1"},
		"another manager lives": {func(s *shop) { s.more, s.alive = []meta.Object{manager}, "n5" }, "needs no recovery", "n2"},
		"kept manager": {func(s *shop) {
			s.more, s.alive, s.KeepNodes = []meta.Object{manager}, "n5", []string{"n5"}
		}, "was on node n2", "n1"},
		"image in use is lacking": {func(s *shop) {
			s.more, s.backups = []meta.Object{image, undone}, append(s.backups, images("1", 4))
		}, "image docker.io/library/web@0 is not restored", "n1"},
		"image in use has lost its tag": {func(s *shop) {
			s.more, s.backups = []meta.Object{undone}, append(s.backups, images("1", 5), images("0", 4))
		}, "images\t2026-11-01T04:00", "n1"},
		"tag has moved": {func(s *shop) {
			s.more, s.backups = []meta.Object{image}, append(s.backups, images("2", 5), images("1", 4))
		}, "images\t2026-11-01T04:00", "n1"},
		"of a global service": {func(s *shop) {
			s.db.Metadata.Name, s.db.Spec.SlotOf, s.backups[0].Of = "db-n2", "db", "volume/db-n2"
		}, "only for node n2", "n2"},
	} {
		s := newShop()
		c.change(s)
		said, _ := s.plan(t)
		if got := s.db.Status; !strings.Contains(said, c.want) || got.Node != c.node || !got.Made {
			t.Errorf("%s: node = %s, made = %v, want %s, true and %q in:\n%s", name, got.Node, got.Made, c.node, c.want, said)
		}
	}
}

func TestRecoveredVolumeAsksNothingOfSurvivors(t *testing.T) {
	s := newShop()
	_, objects := s.plan(t)
	for _, node := range []string{"n2", "n3", "n4"} {
		if v1.HasCopy(s.db, node) {
			t.Errorf("node %s would change its copy: %+v", node, s.db.Status)
		}
	}
	if got := s.db.Status.Standby; got.Failover.Turn != 1000 || got.Left != "n3" {
		t.Errorf("standby = %+v, want a failover in turn 1000 that has left n3", got)
	}
	if left := objectsOf[*v1.VolumeOperation](objects); len(left) > 0 {
		t.Errorf("operations = %v, want none", left)
	}
}

func TestKeptNodeKeepsVolumeThatMovedThere(t *testing.T) {
	s := newShop()
	s.KeepNodes, s.here = []string{"n2"}, true
	s.db.Status.Node, s.db.Status.Standby.Node = "n1", "n2"
	s.backups[0].stored.Turn = 5
	s.plan(t)
	got := s.db.Status
	if got.Node != "n2" || got.Move.Turn != 5 {
		t.Errorf("status = %+v, want node n2 in turn 5", got)
	}
	if got.Move.To != "" || got.Standby.Node != "" || len(got.Move.Leftovers) > 0 {
		t.Errorf("status = %+v, want no other copies", got)
	}
}

func TestLastCopies(t *testing.T) {
	const db = "volume/db"
	doomed := made("doomed", "A@9", db, 7, 1)
	for name, c := range map[string]struct {
		other Backup
		want  int
	}{
		"same epoch":      {made("x", "A@9", db, 7, 2), 0},
		"later epoch":     {made("x", "A@10", db, 7, 2), 0},
		"earlier epoch":   {made("x", "A@0", db, 7, 2), 1},
		"damaged":         {broken(made("x", "A@10", db, 7, 2)), 1},
		"another volume":  {made("x", "A@10", db, 8, 2), 1},
		"another cluster": {made("x", "B@10", db, 7, 2), 1},
	} {
		all := Catalog{Backups: []Backup{c.other, doomed}}
		if got := all.LastCopies([]Backup{doomed}); len(got) != c.want {
			t.Errorf("%s: %d last copies, want %d", name, len(got), c.want)
		}
	}
}

func TestWritePlain(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	skipped, err := writePlain(dir, func(to volumebackup.Sink) error {
		return errors.Join(to.Dir(""), to.Dir("d"), to.Data("d/f", 1, []byte("x")),
			to.End(volumebackup.Entry{Path: "d/f", Mode: typeRegular, Size: 3}), to.Link("again", "d/f"),
			to.End(volumebackup.Entry{Path: "link", Mode: typeSymlink, Target: outside}),
			to.End(volumebackup.Entry{Path: "fifo", Mode: 0o010000}), to.End(volumebackup.Entry{Path: "d", Mode: typeDir}))
	})
	if err != nil || !slices.Equal(skipped, []string{"fifo"}) {
		t.Fatalf("skipped = %q, %v, want the fifo", skipped, err)
	}
	for _, path := range []string{"link/x", "../x", "d/f"} {
		if _, err := writePlain(dir, func(to volumebackup.Sink) error { return to.Data(path, 0, []byte("y")) }); err == nil {
			t.Errorf("%s was written", path)
		}
	}
	if got, err := os.ReadFile(filepath.Join(dir, "again")); string(got) != "\x00x\x00" {
		t.Errorf("content = %q, %v, want x between holes", got, err)
	}
}

func TestNoMatchMentionsOtherPassphrase(t *testing.T) {
	for u, want := range map[Unreadable]bool{{Of: State}: true, {Of: Images}: false, {Of: State, Damaged: true}: false} {
		c := Catalog{Backups: []Backup{{Of: State, Time: hour(2)}}, Unreadable: []Unreadable{u}}
		if _, err := c.Select(Choice{Of: State, At: hour(1)}); err == nil || strings.Contains(err.Error(), "passphrase") != want {
			t.Errorf("beside %+v: %v", u, err)
		}
	}
}
