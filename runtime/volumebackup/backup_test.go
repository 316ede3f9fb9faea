package volumebackup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host/volumes/mirror"
)

const secret = "correct horse"

// locked is one header for all tests, since deriving a key from a passphrase is slow.
var locked = func() *encryption.Blocks {
	b, err := encryption.NewBlocks(secret)
	if err != nil {
		panic(err)
	}
	return b
}()

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// grown creates a tree with everything that a volume may contain, from a seed.
func grown(t testing.TB, dir string, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	dirs, files := []string{dir}, []string{}
	for i := range 20 + r.IntN(60) {
		in := dirs[r.IntN(len(dirs))]
		path := filepath.Join(in, fmt.Sprintf("%d-%s", i, []string{"a", "with space", "\xff\xfe", "ü", "new\nline"}[r.IntN(5)]))
		switch r.IntN(9) {
		case 0, 1:
			must(t, os.Mkdir(path, 0o755))
			dirs = append(dirs, path)
			if r.IntN(2) == 0 {
				must(t, os.Chmod(path, 0o1571))
			}
			continue
		case 2:
			must(t, os.Symlink("../nowhere/"+strings.Repeat("x", r.IntN(200)), path))
		case 3:
			if len(files) == 0 {
				continue
			}
			must(t, os.Link(files[r.IntN(len(files))], path))
			continue
		case 4:
			must(t, unix.Mkfifo(path, 0o640))
		case 5:
			sparse(t, path, r)
		default:
			data := make([]byte, []int{0, 10, 5000, 3 << 20}[r.IntN(4)])
			for j := range data[:min(len(data), len(data)*r.IntN(3))/2] {
				data[j] = byte(r.Uint32())
			}
			must(t, os.WriteFile(path, data, 0o600))
			files = append(files, path)
			must(t, os.Chmod(path, os.FileMode(r.IntN(0o1000))|os.ModeSetuid))
			_ = unix.Setxattr(path, "user.note", data[:min(len(data), 100)], 0) // if the file system supports them
		}
		at := time.Unix(int64(r.IntN(2e9))-1e8, int64(r.IntN(1e9))).UnixNano()
		times := []unix.Timespec{unix.NsecToTimespec(at), unix.NsecToTimespec(at)}
		must(t, unix.UtimesNanoAt(unix.AT_FDCWD, path, times, unix.AT_SYMLINK_NOFOLLOW))
		if os.Geteuid() == 0 {
			must(t, os.Lchown(path, r.IntN(3), r.IntN(70000)))
		}
	}
	must(t, os.Chmod(dir, 0o751))
}

func sparse(t testing.TB, path string, r *rand.Rand) {
	f, err := os.Create(path)
	must(t, err)
	for range r.IntN(4) {
		_, err := f.WriteAt([]byte("island"), r.Int64N(6<<20))
		must(t, err)
	}
	must(t, f.Truncate(6<<20+r.Int64N(1000)))
	must(t, f.Close())
}

// seen describes everything in a tree that a backup must preserve.
func seen(t testing.TB, dir string) string {
	var b strings.Builder
	first := map[uint64]string{}
	must(t, mirror.Walk(t.Context(), dir, func(x *mirror.Entry) error {
		path, name, st := filepath.Join(dir, x.Path), x.Path, &x.Stat
		e, err := newEntry(x)
		must(t, err)
		fmt.Fprintf(&b, "%+v %d", e, st.Nlink)
		if e.Mode&unix.S_IFMT == unix.S_IFREG {
			if other := first[st.Ino]; other != "" {
				fmt.Fprintf(&b, " is %q", other)
			}
			first[st.Ino] = name
			data, err := os.ReadFile(path)
			must(t, err)
			fmt.Fprintf(&b, " %x hollow: %t", sum(data), st.Blocks*512 < st.Size/2)
		}
		b.WriteByte('\n')
		return nil
	}, nil))
	return b.String()
}

// TestAttributes: SELinux labels depend on the machine, and are not saved.
func TestAttributes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(path, nil, 0o600))
	for _, name := range []string{"user.b", "security.selinux", "user.a"} {
		if err := unix.Setxattr(path, name, []byte("x"), 0); err != nil {
			t.Skipf("%s: %v", name, err)
		}
	}
	must(t, mirror.Walk(t.Context(), path, func(x *mirror.Entry) error {
		if e, err := newEntry(x); err != nil || !slices.Equal(e.xattrNames(), []string{"user.a", "user.b"}) {
			t.Errorf("%q %v", e.xattrNames(), err)
		}
		return nil
	}, nil))
}

func sum(data []byte) uint64 {
	h := uint64(14695981039346656037)
	for len(data) >= 8 {
		h, data = (h^binary.LittleEndian.Uint64(data))*1099511628211, data[8:]
	}
	return h ^ uint64(len(data))
}

func source(dir string) Source {
	return Source{Dir: dir, Blocks: locked, About: About{Warren: "0.2", Volume: "db", UID: 7, Snapshot: "s1", Created: time.Unix(1e9, 0).UTC()}}
}

func saved(t testing.TB, dir string) []byte {
	var out bytes.Buffer
	_, err := source(dir).Write(t.Context(), &out)
	must(t, err)
	return out.Bytes()
}

func reader(t testing.TB, data []byte) *Reader {
	r, err := OpenWithKey(bytes.NewReader(data), locked.Key())
	must(t, err)
	return r
}

func never() error { return nil }

// TestRoundTrip: a restored tree is the same as the original, for each seed, even if either operation was interrupted.
func TestRoundTrip(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root reads files of any mode")
	}
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			from, to := t.TempDir(), t.TempDir()
			grown(t, from, seed)
			data, r := saved(t, from), rand.New(rand.NewPCG(seed, 2))
			var so RestoreProgress
			must(t, reader(t, data).Restore(t.Context(), to, &so, never))
			want := seen(t, from)
			if got := seen(t, to); got != want {
				t.Fatalf("restored:\n%s\nwant:\n%s", got, want)
			}
			// Interrupt it anywhere, and resume.
			cut := min(len(data), 400) + r.IntN(len(data)-min(len(data), 400))
			next, at, end, err := reader(t, data[:cut]).FindEnd(t.Context())
			if err != nil || end || at > int64(cut) {
				t.Fatalf("cut at %d: whole to %d, end %t, %v", cut, at, end, err)
			}
			rest, s := bytes.NewBuffer(slices.Clone(data[:at])), source(from)
			s.First = next
			_, err = s.Write(t.Context(), rest)
			must(t, err)
			again := t.TempDir()
			must(t, restoreTwice(t, rest.Bytes(), again, r))
			if got := seen(t, again); got != want {
				t.Fatalf("restored after a cut at %d:\n%s\nwant:\n%s", cut, got, want)
			}
		})
	}
}

// restoreTwice is interrupted at some block, and resumes at an earlier one.
func restoreTwice(t *testing.T, data []byte, dir string, r *rand.Rand) error {
	var so, kept RestoreProgress
	cut, blocks := errors.New("cut off"), r.IntN(6)
	err := reader(t, data).Restore(t.Context(), dir, &so, func() error {
		if r.IntN(2) == 0 {
			kept = so
		}
		if blocks--; blocks < 0 {
			return cut
		}
		return nil
	})
	if kept.Ended {
		return nil
	}
	if !errors.Is(err, cut) {
		return err
	}
	in := reader(t, data)
	for in.next < kept.Next {
		f, err := readFrame(in.from, in.next, in.at, nil)
		must(t, err)
		in.next, in.at = in.next+1, in.at+f.size()
	}
	return Resume(in.from, locked, in.next).Restore(t.Context(), dir, &kept, never)
}

// TestDamage: every kind of damage is detected and located, and never restored as something else.
func TestDamage(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "big"), bytes.Repeat([]byte("0123456789abcdef"), 300_000), 0o600))
	data := saved(t, dir)
	verify := func(data []byte) error {
		r, err := OpenWithKey(bytes.NewReader(data), locked.Key())
		if err == nil {
			_, err = r.Verify(context.Background())
		}
		return err
	}
	must(t, verify(data))
	r, known := rand.New(rand.NewPCG(1, 1)), []error{encryption.ErrDamaged, encryption.ErrNotSealed, encryption.ErrWrongPassphrase, encryption.ErrTruncated}
	named := func(err error) bool {
		return slices.ContainsFunc(known, func(k error) bool { return errors.Is(err, k) })
	}
	for range 60 {
		at, bit := r.IntN(len(data)), byte(1)<<r.IntN(8)
		data[at] ^= bit
		if err := verify(data); !named(err) || at > 60 && !errors.Is(err, encryption.ErrDamaged) {
			t.Fatalf("byte %d is another: %v", at, err)
		}
		data[at] ^= bit
		if end := r.IntN(len(data)); !named(verify(data[:end])) || end > 60 && !errors.Is(verify(data[:end]), encryption.ErrTruncated) {
			t.Fatalf("cut at %d: %v", end, verify(data[:end]))
		}
	}
	var frames [][]byte
	for at := encryption.BlockHeaderSize; at < len(data); {
		end := at + frameHead + int(binary.BigEndian.Uint32(data[at:]))
		frames, at = append(frames, data[at:end]), end
	}
	join := func(order ...int) []byte {
		out := slices.Clone(data[:encryption.BlockHeaderSize])
		for _, i := range order {
			out = append(out, frames[i]...)
		}
		return out
	}
	n := len(frames) - 1
	for want, order := range map[string][]int{
		"block 2 is where block 1 belongs": {0, 2, 1, 3, 4, 5}, "block 1 is where block 2": {0, 1, 1, 2, 3, 4, 5}, "block 3 is where block 2": {0, 1, 3, 4, 5},
		"unexpected data after": append(all(n+1), n), "end is missing (block": all(n),
	} {
		if err := verify(join(order...)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("blocks %v: %v, want %q", order, err, want)
		}
	}
	if _, err := Open(bytes.NewReader(data), "another one"); !errors.Is(err, encryption.ErrWrongPassphrase) {
		t.Errorf("a wrong passphrase: %v", err)
	}
	if _, err := Open(bytes.NewReader(data), "another one", secret); err != nil {
		t.Error(err)
	}
}

func all(n int) (out []int) {
	for i := range n {
		out = append(out, i)
	}
	return out
}

// FuzzRecords: no record can write outside the directory, or crash the program.
func FuzzRecords(f *testing.F) {
	for _, e := range []Entry{{Mode: unix.S_IFDIR | 0o755}, {Path: "a", Mode: unix.S_IFREG | 0o644, Size: 5}, {Path: "a", Mode: unix.S_IFLNK | 0o777, Target: "../out"}} {
		b := text(text(append(text([]byte{recordDir}, "d"), e.encode()...), ""), "")
		f.Add(append(b, text(text([]byte{recordLink}, "a/out"), "a")...))
		f.Add(append(e.encode(), append(text([]byte{recordData}, "a/x"), 0, 2, 'h', 'i')...))
	}
	f.Fuzz(func(t *testing.T, block []byte) {
		top := t.TempDir()
		dir, out := filepath.Join(top, "in"), filepath.Join(top, "out")
		must(t, errors.Join(os.Mkdir(dir, 0o700), os.Mkdir(out, 0o700)))
		u, err := unpackTo(dir)
		must(t, err)
		_ = decode(block, limited{u}, &Totals{})
		must(t, u.close())
		if left, err := os.ReadDir(out); len(left) > 0 || err != nil {
			t.Errorf("%v are outside, %v", left, err)
		}
		if left, _ := os.ReadDir(top); len(left) != 2 {
			t.Errorf("%v", left)
		}
	})
}

func TestUnpackStaysInside(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "in")
	must(t, os.Mkdir(dir, 0o700))
	must(t, Unpack(dir, func(to Sink) error {
		for _, path := range []string{"../out", "..", "/out"} {
			for i, err := range []error{
				to.Dir(path), to.Data(path, 0, []byte("x")), to.End(Entry{Path: path, Mode: unix.S_IFDIR | 0o700}),
				to.Link(path, "a"), to.Link("a", path),
			} {
				if err == nil || !strings.Contains(err.Error(), "is not a path in a volume") {
					t.Errorf("call %d with %q: error = %v, want a refusal", i, path, err)
				}
			}
		}
		return nil
	}))
}

// limited creates no devices on the machine that runs the tests.
type limited struct{ *unpacker }

func (l limited) End(e Entry) error {
	if m := e.Mode & unix.S_IFMT; m == unix.S_IFCHR || m == unix.S_IFBLK {
		return nil
	}
	return l.unpacker.End(e)
}

// deepTree creates a file below so many directories with long names.
func deepTree(t *testing.T, depth int) string {
	dir, name := t.TempDir(), strings.Repeat("d", 250)
	root, err := os.OpenRoot(dir)
	must(t, err)
	for range depth {
		must(t, root.Mkdir(name, 0o755))
		next, err := root.OpenRoot(name)
		must(t, errors.Join(err, root.Close()))
		root = next
	}
	must(t, errors.Join(root.WriteFile("file", []byte("deep"), 0o600), root.Link("file", "link"), root.Close()))
	return dir
}

// TestLongPaths: a tree with paths beyond PATH_MAX is restored, and one that could not be is refused when it is written.
func TestLongPaths(t *testing.T) {
	to := t.TempDir()
	must(t, reader(t, saved(t, deepTree(t, 20))).Restore(t.Context(), to, &RestoreProgress{}, never))
	root, err := os.OpenRoot(to)
	must(t, err)
	defer root.Close()
	if data, err := root.ReadFile(strings.Repeat(strings.Repeat("d", 250)+"/", 20) + "link"); err != nil || string(data) != "deep" {
		t.Errorf("got %q, %v", data, err)
	}
	_, err = source(deepTree(t, maxPath/250)).Write(t.Context(), &bytes.Buffer{})
	if err == nil || !strings.Contains(err.Error(), "a backup holds paths of less than") || len(err.Error()) > 300 {
		t.Errorf("a path that is too long: %.400v", err)
	}
}

// TestCheck: a backup that the reader refuses gets no end.
func TestCheck(t *testing.T) {
	for _, first := range []uint32{0, 1, 2} {
		for _, size := range []int64{3 * blockSize, -1} {
			s := source("")
			s.First, s.Check = first, true
			_, err := s.WriteFrom(t.Context(), &bytes.Buffer{}, func(to Sink) error {
				return errors.Join(to.Data("a", 0, make([]byte, 3*blockSize)), to.End(Entry{Path: "a", Mode: unix.S_IFREG, Size: size}))
			})
			if errors.Is(err, errRecord) != (size < 0) || size > 0 && err != nil {
				t.Errorf("from block %d, size %d: %v", first, size, err)
			}
		}
	}
}
