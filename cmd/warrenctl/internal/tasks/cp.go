package tasks

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/containers/treetar"
)

// CopyCommand returns the verb cp.
func CopyCommand(p *ctl.Program) *cli.Command {
	return &cli.Command{
		Name: "cp", Usage: "copy files and directories to and from a running task", ArgsUsage: "TASK:PATH LOCAL|- | LOCAL|- TASK:PATH",
		Description: "The target is an existing directory or a new name. Directories are copied with their content, links stay links, and modes\n" +
			"and times are kept. In the task the copies belong to the task's user. The image does not need tar or a shell.\n" +
			"With - as LOCAL, the copy is a tar archive: written to stdout, or read from stdin and unpacked into the directory PATH.",
		Action: func(c *cli.Context) error {
			words := c.Args().Slice()
			if len(words) != 2 {
				return ctl.WithHint(ctl.Usagef("missing source or target"), "warrenctl cp TASK:PATH LOCAL")
			}
			from, fromPath, out := ctl.SplitTaskPath(words[0])
			to, toPath, in := ctl.SplitTaskPath(words[1])
			if in == out {
				return ctl.Usagef("exactly one of the two must be TASK:PATH; for a local file with ':' in its name, write ./%s", words[0])
			}
			s, err := p.Client(c)
			if err != nil {
				return err
			}
			task, err := resource.ResolveTask(c.Context, s, from+to)
			if err != nil {
				return err
			}
			if out {
				err = copyFromTask(p, c, s, task, fromPath, words[1])
			} else {
				err = copyToTask(p, c, s, task, words[0], toPath)
			}
			if errors.Is(err, host.ErrReadOnly) {
				return ctl.WithHint(err, "a writable path in the task, or set readOnlyRootFilesystem: false")
			}
			return resource.TaskError(c.Context, s, task, err)
		},
	}
}

// copyFromTask unpacks an archive from the task. It does not trust the task and writes nothing outside of the target.
func copyFromTask(p *ctl.Program, c *cli.Context, s *client.Store, task, name, local string) error {
	base := path.Base(path.Clean("/" + name))
	if base == "/" {
		base = task
	}
	local, err := p.OutputPath(local)
	if err != nil {
		return err
	}
	if local == ctl.Stdio {
		return copyToStdout(p, c, s, task, name, base)
	}
	if drive := filepath.VolumeName(local); drive != "" && !filepath.IsAbs(local) { // C:name is relative to that drive's directory
		abs, err := filepath.Abs(local)
		if err != nil {
			return err
		}
		local = abs
	}
	if strings.HasSuffix(name, "/.") { // the content of the directory, as in cp and docker cp
		base = "."
	}
	dir, file, err := treetar.Target(filepath.ToSlash(local), base, ctl.IsDir)
	if err != nil {
		return err
	}
	o, unfit := treetar.Options{Skipped: func(name string) { p.Note("skipped %s: not a file, directory or link", path.Join(base, name)) }}, 0
	if runtime.GOOS == "windows" {
		if err := treetar.CheckWindowsName(file); err != nil {
			return ctl.WithHint(fmt.Errorf("%s: %w", file, err), "another name as the target")
		}
		o.Unfit = func(name string, reason error) {
			unfit++
			p.Note("not copied: %s: %v", path.Join(base, name), reason)
		}
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	err = ctl.Pipe(func(to io.Writer) error { return s.Host.ReadFiles(c.Context, task, name, to) },
		func(from io.Reader) error { return treetar.Unpack(root, file, from, o) })
	if err == nil && unfit > 0 {
		return ctl.WithHint(fmt.Errorf("the copy is missing %s", ctl.Plural(unfit, "name")), "warrenctl cp %s:%s - > FILE.tar, which preserves everything", task, name)
	}
	return err
}

func copyToTask(p *ctl.Program, c *cli.Context, s *client.Store, task, local, name string) error {
	if local == ctl.Stdio { // an archive, which is unpacked into a directory of the task
		return ctl.Pipe(func(to io.Writer) error { return normalizeTar(p, p.In, to) },
			func(from io.Reader) error { return s.Host.WriteFiles(c.Context, task, name, ".", from) })
	}
	contents := strings.HasSuffix(filepath.ToSlash(local), "/.")
	local = filepath.Clean(local)
	abs, err := filepath.Abs(local)
	if err != nil {
		return err
	}
	dir, base := filepath.Split(abs)
	inside := base
	if base == "" {
		dir, base, inside = abs, "root", "."
	}
	if contents && ctl.IsDir(abs) { // the content of the directory, as in cp and docker cp
		dir, base, inside = abs, ".", "."
	}
	if _, err := os.Lstat(abs); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: no such file or directory", local)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	return ctl.Pipe(func(to io.Writer) error { return treetar.Pack(c.Context, root, inside, to) },
		func(from io.Reader) error { return s.Host.WriteFiles(c.Context, task, name, base, from) })
}

// copyToStdout writes a tar archive in which the copied file or directory is the top entry, as tar does.
func copyToStdout(p *ctl.Program, c *cli.Context, s *client.Store, task, name, base string) error {
	if ctl.IsTerminal(ctl.UnwrapOutput(p.Out)) {
		return ctl.WithHint(ctl.Usagef("cannot write a tar archive to a terminal"), "warrenctl cp %s:%s - | tar t", task, name)
	}
	return ctl.Pipe(func(to io.Writer) error { return s.Host.ReadFiles(c.Context, task, name, to) }, func(from io.Reader) error {
		in, out := tar.NewReader(from), tar.NewWriter(p.RawOutput())
		err := eachHeader(in, func(h *tar.Header) error {
			h.Name = path.Join(base, h.Name)
			if h.Typeflag == tar.TypeDir {
				h.Name += "/"
			}
			return copyEntry(out, h, in)
		})
		if err == nil {
			err = out.Close()
		}
		return err
	})
}

// normalizeTar converts any tar archive to the form that nodes accept: it begins with the directory itself, and directories come
// before their content.
func normalizeTar(p *ctl.Program, from io.Reader, to io.Writer) error {
	in, out := tar.NewReader(from), tar.NewWriter(to)
	made := map[string]bool{}
	var folder func(name string) error
	folder = func(name string) error {
		if made[name] {
			return nil
		}
		made[name] = true
		if name != "." {
			if err := folder(path.Dir(name)); err != nil {
				return err
			}
		}
		return out.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: 0o755, ModTime: p.Now()})
	}
	err := eachHeader(in, func(h *tar.Header) error {
		h.Name = path.Clean(strings.TrimLeft(h.Name, "/"))
		if strings.HasPrefix(h.Name+"/", "../") { // by the rules of the task, not of this machine
			return fmt.Errorf("%s is outside of the archive", h.Name)
		}
		switch h.Typeflag {
		case tar.TypeReg, tar.TypeSymlink, tar.TypeDir:
		default:
			p.Note("skipped %s: not a file, directory or link", h.Name)
			return nil
		}
		if h.Name == "." || made[h.Name] && h.Typeflag == tar.TypeDir {
			return folder(".")
		}
		if err := folder(path.Dir(h.Name)); err != nil {
			return err
		}
		made[h.Name] = h.Typeflag == tar.TypeDir
		return copyEntry(out, h, in)
	})
	if len(made) == 0 {
		return ctl.WithHint(errors.New("stdin is not a tar archive"), "tar c DIR | warrenctl cp - TASK:PATH")
	}
	if err != nil {
		return fmt.Errorf("read the archive: %w", err)
	}
	return out.Close()
}

func eachHeader(in *tar.Reader, do func(*tar.Header) error) error {
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = do(h)
		}
		if err != nil {
			return err
		}
	}
}

func copyEntry(out *tar.Writer, h *tar.Header, body io.Reader) error {
	h.Format = tar.FormatUnknown // choose the format for the new name
	if err := out.WriteHeader(h); err != nil {
		return err
	}
	_, err := io.Copy(out, body)
	return err
}
