// Package custodytest is the conformance suite of a custody.Disk. The real disk and that of the simulation both pass it.
package custodytest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
)

// Node is a machine with a disk, on which data is a number.
type Node interface {
	// Disk returns the disk as warren finds it after a start, when it knows of one volume. Initial content is 0.
	Disk(v host.Volume) custody.Disk
	Read(at custody.Place) int64
	Write(at custody.Place, data int64)
}

// Run tells each story once, and then again with a power cut and with a failure at each of its actions.
func Run(t *testing.T, newNode func(*testing.T) Node) {
	t.Helper()
	for name, s := range stories {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			calm := s.tell(t, newNode(t), -1, false)
			for at := range calm {
				s.tell(t, newNode(t), at, true)
				s.tell(t, newNode(t), at, false)
			}
		})
	}
}

// story is a disk, what is asked of it in turn, and what has to come of that.
type story struct {
	before []dir
	frozen int64
	goals  []custody.Wanted
	// refusal is part of the error with which the last goal fails.
	refusal string
	// after is a picture of the disk. The numbers in it have to exist at all times, unless they are 0.
	after string
}

// dir is a directory at the beginning of a story.
type dir struct {
	at    custody.Place
	data  int64
	mark  *custody.Mark
	label custody.Label
}

var (
	errFault = errors.New("as the test wants")
	start    = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
)

// tell returns the actions that were taken. The one with the number at fails, or is followed by a power cut.
func (s story) tell(t *testing.T, n Node, at int, cutsPower bool) (actions []string) {
	t.Helper()
	s.arrange(t, n)
	var r custody.Result
	for _, w := range s.goals {
		for isDue := true; isDue; {
			isOff, hasFailed := false, false
			around := func(a custody.Action, perform func() error) error {
				if isOff {
					return errFault
				}
				isHit := len(actions) == at
				actions = append(actions, a.String())
				if isHit && !cutsPower && !a.IsOptional {
					hasFailed = true
					return errFault
				}
				isOff = isHit && cutsPower
				return perform()
			}
			r = custody.Driver{Disk: n.Disk(w.Volume), Now: func() time.Time { return start }, Around: around}.Run(w)
			if hasFailed && !errors.Is(r.Err, errFault) {
				t.Errorf("the last of %q has failed, and the run returns %v", actions, r.Err)
			}
			s.checkNothingLost(t, n, actions)
			isDue = isOff || hasFailed
		}
	}
	if refused := r.Err != nil; refused != (s.refusal != "") || refused && !strings.Contains(r.Err.Error(), s.refusal) {
		t.Errorf("fault at %d of %q: error = %v, want %q", at, actions, r.Err, s.refusal)
	}
	if got, _ := picture(n); got != s.after {
		t.Errorf("fault at %d of %q:\n got %s\nwant %s", at, actions, got, s.after)
	}
	return actions
}

func (s story) arrange(t *testing.T, n Node) {
	t.Helper()
	disk, staged := n.Disk(db), place(custody.New, db.ID())
	for _, d := range s.before {
		err := disk.Prepare(staged, custody.Place{})
		n.Write(staged, d.data)
		if d.mark != nil {
			err = errors.Join(err, disk.WriteMark(staged, d.mark))
		}
		err = errors.Join(err, disk.Rename(staged, d.at))
		if d.label.Whole {
			err = errors.Join(err, disk.WriteLabel(d.at, d.label))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if s.frozen == 0 {
		return
	}
	if err := disk.Freeze(s.frozen); err != nil {
		t.Fatal(err)
	}
}

func (s story) checkNothingLost(t *testing.T, n Node, actions []string) {
	t.Helper()
	got, all := picture(n)
	for _, d := range s.before {
		stays := d.data != 0 && strings.Contains(s.after, fmt.Sprintf("=%d", d.data))
		if stays && !slices.Contains(all, d.data) {
			t.Fatalf("data %d is gone after %q: %s", d.data, actions, got)
		}
	}
}

// picture describes a disk, and returns all data on it.
func picture(n Node) (_ string, all []int64) {
	var parts []string
	add := func(at custody.Place, details ...string) {
		data := n.Read(at)
		details = slices.DeleteFunc(details, func(s string) bool { return s == "" })
		parts = append(parts, strings.Join(append([]string{fmt.Sprintf("%s %s=%d", at.Kind, at.ID, data)}, details...), " "))
		all = append(all, data)
	}
	disk := n.Disk(db)
	l := disk.List()
	ids := slices.Concat(l.Own, l.Kept, []string{db.ID(), earlier})
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		h := disk.Scan(id)
		for _, one := range []struct {
			kind custody.Kind
			custody.Dir
		}{{custody.Own, h.Own}, {custody.Copy, h.Copy}, {custody.Empty, h.Empty}, {custody.Kept, h.Kept}} {
			if m := one.Mark; one.Exists {
				add(place(one.kind, id), word(!one.HasMark, "unmarked"), number("turn", m.Turn), number("step", m.Step),
					word(m.Replaced != "", "replaced"), word(m.Unfilled, "unfilled"), word(m.WasCopy, "was-copy"), m.Records,
					word(one.kind == custody.Copy && h.Label.Whole, number("whole", h.Label.Turn)))
			}
		}
	}
	for _, name := range l.Snapshots {
		add(custody.Place{Kind: custody.Snapshot, ID: db.ID(), Name: name})
	}
	if turn := disk.Scan(db.ID()).Frozen.Turn; turn != 0 {
		parts = append(parts, number("frozen", turn))
	}
	return strings.Join(parts, ", "), all
}

func word(is bool, text string) string {
	if is {
		return text
	}
	return ""
}

func number(name string, n int64) string { return word(n != 0, fmt.Sprint(name, ":", n)) }

func place(k custody.Kind, id string) custody.Place { return custody.Place{Kind: k, ID: id} }
