package sites

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/relaylogin"
)

// closingShop has one node, whose state and volume have answered the request "last".
type closingShop struct {
	node        *v1.Node
	target      *v1.BackupTarget
	volume      *v1.Volume
	state, data *v1.BackupSeries
}

func newClosingShop() closingShop {
	s := closingShop{node: meta.New[v1.Node]("n1"), target: meta.New[v1.BackupTarget]("offsite"), volume: meta.New[v1.Volume]("db")}
	s.volume.Status.Node, s.volume.Status.Made = "n1", true
	series := func(content v1.BackupContent, volume string) *v1.BackupSeries {
		x := meta.New[v1.BackupSeries]("offsite-" + volume)
		x.Spec = v1.BackupSeriesSpec{Target: "offsite", Content: content, Volume: volume, Node: "n1", Request: "last"}
		x.Status.Request, x.Status.Found.Backups = "last", 1
		x.Status.Conditions = meta.Conditions{{Type: v1.ConditionBackedUp, Status: meta.True}}
		return x
	}
	s.state, s.data = series(v1.BackupOfState, ""), series(v1.BackupOfVolume, "db")
	return s
}

func TestWhatARetirementWouldLose(t *testing.T) {
	for name, c := range map[string]struct {
		change     func(closingShop)
		only, want string
	}{
		"all is backed up": {change: func(closingShop) {}},
		"a backup from before the stop": {
			change: func(s closingShop) { s.data.Status.Request = "earlier" }, want: "volume/db",
		},
		"a failed backup beside older ones": {
			change: func(s closingShop) { s.data.Status.Conditions[0].Status = meta.False }, want: "volume/db",
		},
		"backups on the box itself": {
			change: func(s closingShop) { s.state.Spec.StoredOn, s.data.Spec.StoredOn = "n1", "n1" }, want: "state,volume/db",
		},
		"the target of another shop": {
			change: func(s closingShop) {
				s.state.Status.Conditions = append(s.state.Status.Conditions, meta.Condition{Type: "OtherCluster", Status: meta.True})
			},
			want: "state,volume/db",
		},
		"kept data": {
			change: func(s closingShop) { s.node.Status.Kept = []v1.KeptData{{ID: "old-7"}} }, want: "old-7 on node n1",
		},
		"one node with a volume and a target": {
			change: func(s closingShop) { s.state.Spec.StoredOn = "n1" }, only: "n1", want: "backuptarget/offsite,volume/db",
		},
		"a standby that has not taken over": {
			change: func(s closingShop) {
				s.volume.Status.Standby.Node, s.volume.Status.Standby.Copy.Time = "n2", time.Unix(1, 0)
			},
			only: "n1", want: "volume/db",
		},
		"the standby of a lost volume": {
			change: func(s closingShop) {
				s.volume.Status.Node, s.volume.Status.Standby.Node = "gone", "n1"
				s.volume.Status.Standby.Copy.Time = time.Unix(1, 0)
			},
			want: "standby/db",
		},
	} {
		s := newClosingShop()
		c.change(s)
		r := retirement{
			office: &office{Program: &ctl.Program{Now: time.Now}}, c: cli.NewContext(nil, &flag.FlagSet{}, nil),
			only: c.only, live: []relaylogin.RetiringBox{{Node: "n1"}},
		}
		got := r.assess([]meta.Object{s.node, s.target, s.volume, s.state, s.data}, "last")
		if lost := strings.Join(meta.SortedKeys(got.lost), ","); lost != c.want {
			t.Errorf("%s: loses %q, want %q", name, got.losses, c.want)
		}
		if isForeign := strings.Contains(name, "another shop"); c.only == "" && slices.Contains(got.targets, "offsite") == isForeign {
			t.Errorf("%s: the last backup goes to %q", name, got.targets)
		}
		told := strings.Join(got.losses, "; ") + got.hint()
		for _, text := range []string{"since backuptarget/offsite had the backups of another cluster first", "--no-backup"} {
			if strings.Contains(told, text) != strings.Contains(name, "another shop") {
				t.Errorf("%s: the refusal is wrong about %q: %s", name, text, told)
			}
		}
	}
}
