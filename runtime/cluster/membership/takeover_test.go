package membership

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// managersIn returns managers named a, b and so on.
func managersIn(modes ...v1.MemberMode) (all []meta.Object) {
	for i, mode := range modes {
		n := meta.New[v1.Node](string(rune('a' + i)))
		n.Status.Role, n.Spec.ManagerMode = v1.RoleManager, mode
		all = append(all, n)
	}
	return all
}

func copiedVolume(name, node, standby string) *v1.Volume {
	v := meta.New[v1.Volume](name)
	v.Status.Node = node
	v.Status.Standby = v1.VolumeStandbyStatus{Node: standby, Turn: 1, Writer: v1.StandbyWriter{Turn: 1},
		Copy: v1.StandbyCopy{Turn: 1, Within: meta.Duration(time.Minute)}}
	return v
}

func TestModesAfterTakeover(t *testing.T) {
	const standby, witness = v1.ManagerStandby, v1.ManagerWitness
	for _, c := range [][2][]v1.MemberMode{
		{{standby, ""}, {"", standby}},
		{{"", ""}, {"", standby}},
		{{standby, "", standby}, {"", standby, standby}},
		{{"", witness}, {"", witness}},
		{{"", "", witness}, {"", "", witness}},
	} {
		var got []v1.MemberMode
		for _, o := range withOnlyVoter(managersIn(c[0]...), "a") {
			got = append(got, o.(*v1.Node).Spec.ManagerMode)
		}
		if !slices.Equal(got, c[1]) {
			t.Errorf("modes %q become %q, want %q", c[0], got, c[1])
		}
	}
}

func TestTakeoverPromotesOnlyLostVolumes(t *testing.T) {
	now := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	p := takeoverPlan{self: "b", lost: []string{"a"}, now: now, contact: now.Add(-time.Hour), epoch: 1000}
	all := append(managersIn("", v1.ManagerStandby), copiedVolume("db", "a", "b"), copiedVolume("bare", "a", ""),
		copiedVolume("here", "b", "a"), copiedVolume("alive", "worker", "b"))
	if err := p.build(all); err != nil {
		t.Fatal(err)
	}
	var got []v1.VolumeOperationSpec
	for _, o := range p.objects {
		if op, ok := o.(*v1.VolumeOperation); ok {
			got = append(got, op.Spec)
		}
	}
	if want := []v1.VolumeOperationSpec{{Type: v1.OperationPromote, Volume: "db", Node: "b"}}; !slices.Equal(got, want) {
		t.Errorf("operations = %v, want %v", got, want)
	}
	for _, want := range []string{"written after 2027-01-01T10:58:50Z", "volume bare has no copy", "node rm a and"} {
		if notes := strings.Join(p.notes, "\n"); !strings.Contains(notes, want) {
			t.Errorf("the notes lack %q:\n%s", want, notes)
		}
	}
	if err := p.build(managersIn("", v1.ManagerWitness)); !errors.Is(err, store.ErrForbidden) {
		t.Errorf("takeover by a witness: %v", err)
	}
}

func TestTakeoverWarnsOfAnUndoneRestore(t *testing.T) {
	v := copiedVolume("db", "a", "b")
	v.Status.Standby.Writer.Behind = -5
	p := takeoverPlan{self: "b", lost: []string{"a"}, contact: time.Now(), now: time.Now()}
	err := p.build([]meta.Object{v})
	if notes := strings.Join(p.notes, "\n"); err != nil || !strings.Contains(notes, "may undo the last restore") {
		t.Errorf("plan: %v, want a warning in:\n%s", err, notes)
	}
}

func TestRecoveredStandbyClaimsNothing(t *testing.T) {
	v, now := copiedVolume("db", "a", "b"), time.Now()
	v.Metadata.Created = now.Add(-time.Hour)
	got := asRecovered([]meta.Object{v}, now)[0].(*v1.Volume).Status.Standby
	copied, _ := got.CopyTime(now)
	if got.Writer.Turn != 0 || got.OnTime() || !copied.Equal(now.Add(-time.Hour-time.Minute)) {
		t.Errorf("recovered standby = %+v", got)
	}
}

func TestTakeoverFinishesAfterAKill(t *testing.T) {
	for _, left := range [][]string{
		{"etcd/old", "etcd.recovered/new"},
		{"etcd.before-7/old", "etcd.recovered/new"},
		{"etcd.before-7/old", "etcd/new"},
	} {
		dir := t.TempDir()
		m := &Member{Env: Env{Self: &Self{DataDir: dir}}}
		err := errors.Join(os.MkdirAll(filepath.Join(dir, left[0]), 0o700), os.MkdirAll(filepath.Join(dir, left[1]), 0o700),
			Identity{Name: "b", Epoch: 7, TakingOver: true}.Save(dir), m.Load(""), m.finishTakeover())
		_, inPlace := os.Stat(filepath.Join(dir, "etcd/new"))
		_, kept := os.Stat(filepath.Join(dir, "etcd.before-7/old"))
		if err := errors.Join(err, inPlace, kept); err != nil || m.Identity().TakingOver {
			t.Errorf("after %v: %v, identity %+v", left, err, m.Identity())
		}
	}
}

func TestOnlyTakeoverKeepsBackupEpoch(t *testing.T) {
	for epoch, want := range map[int64]int64{7: 0, 9: 9} {
		if got := (Identity{Epoch: epoch, TakeoverEpoch: 7}).BackupEpoch(); got != want {
			t.Errorf("BackupEpoch at %d = %d, want %d", epoch, got, want)
		}
	}
}
