package repository

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/addons/backups/target/targettest"
)

const testPackSize = 64 << 10

var (
	clusterKey = Key{Series{Cluster: "c1"}, [32]byte{1}}
	errKilled  = errors.New("killed")
)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// node is a machine with a volume of one file.
type node struct {
	*Writer
	t      *testing.T
	key    Key
	dir    string
	about  About
	data   []byte
	random *rand.Rand
}

func newNode(t *testing.T, seed uint64, blocks int) *node {
	n := &node{t: t, key: clusterKey, dir: t.TempDir(), about: About{Node: "n1", Epoch: "e1", UID: 1}}
	n.random = rand.New(rand.NewPCG(seed, 1))
	n.data = make([]byte, blocks*blockSize-100)
	rand.NewChaCha8([32]byte{byte(seed)}).Read(n.data)
	n.restart()
	return n
}

func (n *node) restart() {
	n.Writer = NewWriter(n.key.For(Volume, "db"), n.dir)
	n.packSize = testPackSize
}

// clone returns a machine with a copy of the disk.
func (n *node) clone(seed uint64) *node {
	c := newNode(n.t, seed, 1)
	check(os.CopyFS(c.dir, os.DirFS(n.dir)))
	c.about, c.data = n.about, bytes.Clone(n.data)
	c.restart()
	return c
}

func (n *node) change(places int) {
	for range places {
		n.data[n.random.IntN(len(n.data))]++
	}
}

func stream(name string, data []byte) Stream {
	return Stream{name, func(w io.Writer) error { _, err := w.Write(data); return err }}
}

// try makes a backup. It holds the hash of its content, so that even one whose writer was killed can be checked.
func (n *node) try(to target.Target) (Result, error) {
	sum := clusterKey.hashKey().Sum(n.data)
	return n.Backup(n.t.Context(), to, n.about, Streams(stream("pg/data", n.data), stream("sum", sum[:])))
}

func (n *node) backup(to target.Target) Result { return must(n.try(to)) }

func (n *node) prune(to target.Target, last int) Inventory {
	return must(n.Prune(n.t.Context(), to, n.about, Retention{Last: last}))
}

func list(t *testing.T, from target.Target) []Backup {
	return must(OpenWithKeys(from, clusterKey).List(t.Context(), Series{})).Backups
}

func restore(t *testing.T, from target.Target, b Backup) ([]byte, error) {
	var data, sum bytes.Buffer
	r := OpenWithKeys(from, clusterKey)
	err := errors.Join(r.WriteFile(t.Context(), b, "pg/data", &data), r.WriteFile(t.Context(), b, "sum", &sum))
	if err == nil && clusterKey.hashKey().Sum(data.Bytes()) != hash(sum.Bytes()) {
		t.Fatalf("backup %d restores wrong data without an error", b.Sequence)
	}
	return data.Bytes(), err
}

func wantRestorable(t *testing.T, from target.Target, backups ...Backup) {
	t.Helper()
	for _, b := range backups {
		if _, err := restore(t, from, b); err != nil || b.Problem != nil {
			t.Fatalf("backup %d: restore: %v; problem: %v", b.Sequence, err, b.Problem)
		}
	}
}

func wantNoGarbage(t *testing.T, m *targettest.Memory) {
	t.Helper()
	v := must(newFolder(m, clusterKey.For(Volume, "db")).survey(t.Context()))
	if want := len(v.backups) + len(v.packsOf(v.backups)); len(m.Names()) != want {
		t.Fatalf("objects = %q, want %d", m.Names(), want)
	}
}

func packNames(m *targettest.Memory) (names []string) {
	for _, name := range m.Names() {
		if strings.Contains(name, packsFolder) {
			names = append(names, name)
		}
	}
	return names
}

// killAt runs do with a target that fails from one step on. Each request has two steps: before and after its effect.
func killAt(m *targettest.Memory, step int, do func()) (killed bool) {
	var steps atomic.Int64
	m.Before = func(targettest.Op, string) error {
		if steps.Add(1) > int64(step) {
			return errKilled
		}
		return nil
	}
	m.After = m.Before
	do()
	m.Before, m.After = nil, nil
	return steps.Load() > int64(step)
}
