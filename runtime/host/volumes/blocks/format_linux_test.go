package blocks

import (
	"errors"
	"testing"
)

// The notes are those of the standby in e2e/release/testdata/0.2.2.
func TestNotesWithTheDigestOfTheWholeIndex(t *testing.T) {
	r := Replica{Notes: "testdata/notes-0.2.2"}
	n, err := r.readNotes()
	check(t, err)
	index, err := r.readIndex(n.Index)
	check(t, err)
	if index.Find("table") == nil || index.digest() == n.Index.Digest {
		t.Error("want the file table, in notes with another kind of digest than today's")
	}
	n.Index.Digest[0]++
	if _, err := r.readIndex(n.Index); !errors.Is(err, errDamaged) {
		t.Errorf("with a wrong digest: error = %v, want errDamaged", err)
	}
}
