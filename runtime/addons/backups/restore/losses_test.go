package restore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestLosses(t *testing.T) {
	type trial struct {
		*shop
		unreadable   []Unreadable
		isSuccession bool
	}
	lost := func(c *trial) { c.LostNodes = []string{"n2"} }
	hidden := func(u Unreadable) func(*trial) {
		return func(c *trial) {
			u.Cluster, u.stored = "A", hour(4)
			c.unreadable = append(c.unreadable, u)
		}
	}
	at := func(n int) func(*trial) { return func(c *trial) { c.At = hour(n) } }
	succeed := func(c *trial) { c.isSuccession = true }
	accept := func(c *trial) { c.AcceptLoss = true }
	onStandby := func(c *trial) { c.db.Status.Node, c.db.Status.Standby.Node = "n1", "n2" }
	rotated := hidden(Unreadable{Of: "volume/db", order: newer})
	onLaterNode := func(c *trial) {
		c.backups[0] = made("x", "A@0", "volume/new", 21, 3)
		c.backups[0].Node = "n7"
	}
	type changes = []func(*trial)
	for name, want := range map[string]struct {
		changes changes
		stops   bool
		says    string
	}{
		"silent node":         {nil, true, "volume/db on node n2, which may have survived"},
		"accepted":            {changes{accept}, false, "volume/db on node n2, which may have survived"},
		"lost node":           {changes{lost}, false, "was on node n2"},
		"removed node":        {changes{func(c *trial) { c.db.Status.Node = "n9" }}, false, "was on node n9"},
		"earlier time":        {changes{at(2)}, false, "T02:00"},
		"successor":           {changes{succeed}, false, "waits for node n2"},
		"successor accepts":   {changes{succeed, accept}, false, "waits for node n2"},
		"successor, lost":     {changes{succeed, lost}, false, "was on node n2"},
		"standby":             {changes{succeed, onStandby}, true, "on its standby, node n2"},
		"lost standby":        {changes{succeed, onStandby, lost}, false, "T03:00"},
		"data here":           {changes{lost, func(c *trial) { c.here = true }}, true, "volume/db on this machine"},
		"old passphrase":      {changes{lost, rotated}, true, "newer backups of volume/db, which have another passphrase"},
		"before the rotation": {changes{lost, rotated, at(3)}, false, "T03:00"},
		"after the rotation":  {changes{lost, rotated, at(5)}, true, "another passphrase"},
		"archived":            {changes{lost, hidden(Unreadable{Of: State, Archived: true, order: newer})}, true, "which are archived"},
		"damaged":             {changes{lost, hidden(Unreadable{Of: State, Damaged: true, order: newer})}, false, "may be the newest"},
		"right passphrase": {changes{lost, hidden(Unreadable{Of: State, order: older}), hidden(Unreadable{Of: "volume/deleted"})},
			false, "T03:00"},
		"later volume": {changes{succeed, func(c *trial) { c.backups[0] = made("x", "A@0", "volume/new", 21, 3) }},
			true, "volume/new on node n2"},
		"later node":       {changes{succeed, onLaterNode}, true, "volume/new on node n7"},
		"later node, lost": {changes{succeed, onLaterNode, func(c *trial) { c.LostNodes = []string{"n7"} }}, false, "kept data"},
		"later node, kept": {changes{succeed, onLaterNode, func(c *trial) { c.KeepNodes = []string{"n7"} }}, false, "waits for node n2"},
	} {
		c := &trial{shop: newShop()}
		for _, change := range want.changes {
			change(c)
		}
		objects := []meta.Object{meta.New[v1.Node]("n1"), meta.New[v1.Node]("n2"), c.db}
		p, err := NewPlan(Catalog{append(c.backups, made("state", "A@0", State, 0, 1)), c.unreadable}, c.Options)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if c.isSuccession {
			p.SettleSurvivors(t.Context(), objects, "n1", func(context.Context, string) bool { return false })
		}
		if err := p.Complete(objects, 20, Machine{"n1", func(id string) bool { return c.here && id == "db-7" }}); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		said := p.Describe(hour(12)) + strings.Join(slices.Concat(p.Losses(), p.Warnings), "\n")
		if err := p.CheckLosses(); errors.Is(err, ErrLoss) != want.stops || !strings.Contains(said, want.says) {
			t.Errorf("%s: %v, want a stop: %v, and %q in:\n%s", name, err, want.stops, want.says, said)
		}
		if !want.stops && strings.Contains(said, "passphrase") {
			t.Errorf("%s: a false warning in:\n%s", name, said)
		}
		p.Apply(1000)
		if waits := strings.Contains(said, "waits for"); waits && c.db.Status.Node != "n2" {
			t.Errorf("%s: the volume has left its node: %+v", name, c.db.Status)
		}
	}
}
