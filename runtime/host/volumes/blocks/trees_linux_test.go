package blocks

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/host/volumes/mirror"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func noise(seed uint64, n int) []byte {
	data := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)}).Read(data)
	return data
}

func writeAt(path string, data []byte, at int64) error {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteAt(data, at)
	return err
}

// memoryDir returns a directory whose syncs do not wait for the writes of other tests.
func memoryDir(t testing.TB) string {
	dir, err := os.MkdirTemp("/dev/shm", "warren-blocks-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// diskDir returns a directory whose files can be settled.
func diskDir(t testing.TB) string {
	dir := t.TempDir()
	var disk unix.Statfs_t
	check(t, unix.Statfs(dir, &disk))
	if disk.Type == unix.TMPFS_MAGIC {
		t.Skip("TMPDIR is in memory")
	}
	return dir
}

// describeTree returns a text that is the same for equal trees.
func describeTree(t testing.TB, top string) string {
	var out strings.Builder
	first := map[uint64]string{}
	err := mirror.Walk(t.Context(), top, func(e *mirror.Entry) error {
		st := &e.Stat
		if first[st.Ino] == "" {
			first[st.Ino] = e.Path
		}
		target, _ := e.Target()
		xattrs, err := e.Xattrs()
		var data []byte
		if e.Is(TypeFile) && err == nil {
			data, err = os.ReadFile(filepath.Join(top, e.Path))
		}
		fmt.Fprintf(&out, "%q=%q %o %d:%d %v %d %q %q %d %x\n", e.Path, first[st.Ino], st.Mode, st.Uid, st.Gid,
			st.Mtim, st.Rdev, target, xattrs, len(data), crc32.ChecksumIEEE(data))
		return err
	}, nil)
	if err != nil {
		t.Error(err)
	}
	return out.String()
}

// scrambler changes a tree at random. Many of its changes fail.
type scrambler struct {
	*rand.Rand
	top     string
	maxSize int
	xattrs  bool
}

func (s scrambler) change(times int) {
	for range times {
		all, dirs, files := []string{}, []string{}, []string{}
		filepath.WalkDir(s.top, func(path string, d fs.DirEntry, _ error) error {
			all = append(all, path)
			if d.IsDir() {
				dirs = append(dirs, path)
			} else if d.Type().IsRegular() {
				files = append(files, path)
			}
			return nil
		})
		name := filepath.Join(s.pick(dirs), s.pick([]string{"a", "a-", "a.b", "b", "\xff\n", "...", "c", "d"}))
		if s.IntN(2) == 0 {
			s.changeNames(s.pick(all[1:]), s.pick(all[1:]), name)
		} else {
			s.changeFile(s.pick(files))
		}
	}
}

func (s scrambler) pick(from []string) string {
	if len(from) == 0 {
		return ""
	}
	return from[s.IntN(len(from))]
}

func (s scrambler) changeNames(a, b, name string) {
	switch s.IntN(13) {
	case 0, 1:
		os.Mkdir(name, 0o755)
	case 2:
		os.RemoveAll(a)
	case 3:
		os.Rename(a, name)
	case 4:
		unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
	case 5:
		os.Link(a, name)
	case 6:
		os.Symlink(filepath.Base(a), name)
	case 7:
		unix.Mknod(name, []uint32{TypePipe, TypeSocket, TypeChar}[s.IntN(3)]|0o640, int(unix.Mkdev(1, 3)))
	case 8:
		os.Lchown(a, s.IntN(3), s.IntN(3))
	default:
		os.Remove(name)
		os.WriteFile(name, noise(s.Uint64(), s.IntN(s.maxSize)>>(s.IntN(3)*9)), 0o640)
	}
}

func (s scrambler) changeFile(path string) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer f.Close()
	at, fd := int64(s.IntN(s.maxSize)), int(f.Fd())
	switch s.IntN(10) {
	case 0:
		f.Truncate(at)
	case 1:
		unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, 3*Size)
	case 2:
		unix.Fallocate(fd, 0, at, 3*Size)
	case 3:
		unix.Fchmod(fd, s.Uint32N(0o10000)|0o600)
	case 4:
		if s.xattrs && unix.Fremovexattr(fd, "user.note") != nil {
			unix.Fsetxattr(fd, "user.note", noise(1, s.IntN(3)), 0)
		}
	case 5:
		f.WriteAt([]byte(strings.Repeat(fmt.Sprint(at), 9000)), at)
	default:
		info, _ := f.Stat()
		f.WriteAt(noise(s.Uint64(), s.IntN(2*Size)), at)
		os.Chtimes(path, time.Time{}, info.ModTime())
	}
}

// pair is a tree with its replica.
type pair struct {
	t       testing.TB
	tree    Tree
	replica Replica
	sender  *Sender
	options ReceiveOptions
	cutAt   int // the connection breaks after so many bytes
	traffic int // of the last round, in both directions
	writing sync.Mutex
}

func newPair(t testing.TB, here, there string) *pair {
	p := &pair{t: t, tree: Tree{Dir: filepath.Join(here, "source")}, sender: &Sender{}}
	p.replica = Replica{Dir: filepath.Join(there, "data"), Notes: filepath.Join(there, "notes")}
	check(t, os.MkdirAll(p.tree.Dir, 0o755))
	check(t, os.MkdirAll(there, 0o755))
	return p
}

func (p *pair) path(name string) string { return filepath.Join(p.tree.Dir, name) }

func (p *pair) scrambler(seed uint64, maxSize int) scrambler {
	xattrs := unix.Setxattr(filepath.Dir(p.replica.Dir), "user.note", nil, 0) == nil
	return scrambler{rand.New(rand.NewPCG(seed, 0)), p.tree.Dir, maxSize, xattrs}
}

// keepWriting calls write again and again, except during p.freeze.
func (p *pair) keepWriting(write func()) (stop func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for pace := time.Tick(time.Millisecond); ctx.Err() == nil; <-pace {
			p.writing.Lock()
			write()
			p.writing.Unlock()
		}
	})
	return func() { cancel(); running.Wait() }
}

func (p *pair) freeze(ctx context.Context, work func(context.Context) error) (time.Duration, error) {
	began := time.Now()
	p.writing.Lock()
	defer p.writing.Unlock()
	err := work(ctx)
	return time.Since(began), err
}

type meteredConn struct {
	net.Conn
	p *pair
}

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.p.traffic += n
	if c.p.cutAt > 0 && c.p.traffic > c.p.cutAt {
		return 0, io.ErrClosedPipe
	}
	return n, err
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.p.traffic += len(b)
	return c.Conn.Write(b)
}

func (p *pair) roundFrom(source Source) (Round, error) {
	near, far := net.Pipe()
	var sending sync.WaitGroup
	defer sending.Wait()
	defer near.Close()
	sending.Go(func() {
		defer far.Close()
		p.sender.Send(p.t.Context(), far, source)
	})
	p.traffic = 0
	return p.replica.Receive(p.t.Context(), meteredConn{near, p}, p.options)
}

func (p *pair) round() (Round, error) { return p.roundFrom(p.tree.Capture) }

// sync makes a round, after which the trees must be equal.
func (p *pair) sync() Round {
	p.t.Helper()
	round, err := p.round()
	check(p.t, err)
	p.wantCopy(describeTree(p.t, p.tree.Dir))
	return round
}

func (p *pair) wantCopy(want string) {
	p.t.Helper()
	if state, err := p.replica.Recover(p.t.Context()); err != nil || !state.Whole {
		p.t.Fatalf("state = %+v, %v, want a whole copy", state, err)
	}
	if got := describeTree(p.t, p.replica.Dir); got != want {
		p.t.Fatalf("the copy is\n%s\nwant\n%s", got, want)
	}
}
