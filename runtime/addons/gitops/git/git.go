// Package git fetches a repository at a branch, a tag or a commit, and offers it as a file system.
//
// go-git decodes objects and packs, and reads local repositories. The conversation with a server is here, since go-git 5 has neither
// version 2 of the protocol nor filters, thin packs or multi_ack, and each of them decides what a fetch costs or whether it works.
package git

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/mask"
)

// Source is a repository, what to fetch from it, and how to log in.
type Source struct {
	// URL is what v1.ParseGitURL takes.
	URL string
	// Ref is a branch, a tag, a full name like refs/heads/main, a commit, or a range of versions like >=1.2 <2, which selects the tag
	// with the greatest version. "" is the HEAD of the server.
	Ref                string
	Username, Password string
	CA                 []byte // accepted authorities in addition to those of the machine, in PEM
	// Identity is a private key for SSH with the passphrase Password. KnownHosts are the keys of servers, as printed by ssh-keyscan.
	Identity, KnownHosts []byte
	// Signers are public keys, either OpenPGP keys in ASCII armor or SSH keys. One of them has to have signed the commit or its tag.
	// If there are none, signatures are not checked.
	Signers []string
	// Trial marks settings that are only tried. The server is asked even for a commit that is named by its hash and is in the cache,
	// and the commit that is followed stays there.
	Trial bool
}

// SetLogin takes the name, the password and the authorities from the values of a Secret.
func (s *Source) SetLogin(v v1.Values) {
	s.Username, s.CA = strings.TrimSpace(string(v["username"])), v["ca"]
	s.Password = strings.TrimSpace(cmp.Or(string(v["password"]), string(v["token"])))
}

// Commit describes a commit.
type Commit struct {
	Hash, Author, Subject string
	Time                  time.Time
	// Signer is who signed it, if signatures are checked.
	Signer string
	// Version is the tag that was selected by a range.
	Version string
	// Files is the whole repository at this commit. It can be read until it is closed, or the context of the fetch ends.
	Files *Tree
}

// Errors of Fetch and CheckDir. Use errors.Is.
var (
	// ErrNoRef means that the server has no such branch or tag.
	ErrNoRef = errors.New("has no such branch, tag or commit")
	// ErrNoPath means that the commit has no such directory.
	ErrNoPath = errors.New("has no such directory")
)

// Limits of a repository, since the cluster uses the same disk and memory.
const (
	maxFile     = 16 << 20
	maxFetched  = 256 << 20 // bytes on the wire, for one commit
	maxUnpacked = 2 << 30   // bytes in one pack, with a block of the disk for each object
)

// serverTimeout limits how long a server may be silent: it compresses the objects before it sends them.
const serverTimeout = 5 * time.Minute

// repository is a local repository, or the cache of a remote one.
type repository interface {
	objectSource
	// refs returns at least the references that begin with one of the prefixes. With peel, an annotated tag also appears as NAME^{}.
	refs(prefixes []string, peel bool) (map[string]plumbing.Hash, error)
	// has reports whether a commit or an annotated tag can be read without a server.
	has(h plumbing.Hash) bool
	// choose makes a commit or an annotated tag the one that is read.
	choose(h plumbing.Hash) error
}

// shownURL is the address for errors, which viewers read in the status of a source.
func (s Source) shownURL() string { return mask.GitURL(s.URL) }

// Fetch asks the server for the source's commit, and fetches it unless it is in the cache. If nothing has changed, it writes nothing. If
// the error is about the commit, it also returns the commit, without files. Otherwise the caller has to close those.
func (c *Cache) Fetch(ctx context.Context, s Source) (Commit, error) {
	at, err := v1.ParseGitURL(s.URL)
	if err != nil {
		return Commit{}, fmt.Errorf("url: %w", err)
	}
	var repo repository = &fetcher{cache: c, server: &server{ctx: ctx, source: s, at: at, memory: &c.memory}}
	if at.Scheme == "file" {
		if repo, err = openLocal(path.Clean(at.Path), s); err != nil {
			return Commit{}, err
		}
	}
	commit, err := s.resolve(repo)
	if err != nil {
		repo.close()
	}
	return commit, err
}

// resolve returns the commit that the source's ref stands for.
func (s Source) resolve(repo repository) (Commit, error) {
	if h := plumbing.NewHash(s.Ref); plumbing.IsHash(s.Ref) && !s.Trial && repo.has(h) { // a hash never changes its meaning
		if c, err := s.load(repo, h); !errors.Is(err, ErrUnsigned) { // a tag may be signed, which only the server knows
			return c, err
		}
	}
	h, version, err := s.find(repo)
	if err != nil {
		return Commit{}, err
	}
	c, err := s.load(repo, h)
	if plumbing.IsHash(s.Ref) && c.Hash != "" && h != plumbing.NewHash(s.Ref) && !strings.EqualFold(c.Hash, s.Ref) {
		return Commit{}, fmt.Errorf("%s lists a tag for commit %s that points to a different commit", s.shownURL(), s.Ref)
	}
	c.Version = version
	return c, err
}

// load reads a commit, or an annotated tag and its commit, and checks the signature.
func (s Source) load(repo repository, h plumbing.Hash) (Commit, error) {
	if err := repo.choose(h); err != nil {
		return Commit{}, err
	}
	found, tag, err := peel(repo, h)
	if err != nil {
		return Commit{}, err
	}
	subject, _, _ := strings.Cut(found.Message, "\n")
	c := Commit{Hash: found.Hash.String(), Author: cleanText(found.Author.Name), Subject: cleanText(subject), Time: found.Author.When.UTC()}
	if c, err = s.signed(c, found, tag); err == nil {
		c.Files = &Tree{objects: repo, root: found.TreeHash}
	}
	return c, err
}

// peel returns the commit that an object is or leads to, and the first annotated tag on the way, if any.
func peel(from objectSource, h plumbing.Hash) (commit *object.Commit, first *object.Tag, err error) {
	for {
		o, err := from.object(h, nil)
		switch {
		case err != nil:
			return nil, nil, err
		case o.Type() == plumbing.CommitObject:
			commit = &object.Commit{}
			return commit, first, commit.Decode(o)
		case o.Type() != plumbing.TagObject:
			return nil, nil, fmt.Errorf("%s is a %s, not a commit", h, o.Type())
		}
		tag := &object.Tag{}
		if err := tag.Decode(o); err != nil {
			return nil, nil, err
		}
		if h = tag.Target; first == nil {
			first = tag
		}
	}
}

// CheckDir returns an error unless the commit has a directory. "" is the top directory.
func (c Commit) CheckDir(dir string) error {
	dir = path.Clean("/" + dir)[1:]
	_, err := c.Files.ReadDir(path.Clean(dir))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return fmt.Errorf("commit %.12s %w: %s", c.Hash, ErrNoPath, dir)
	}
	return err
}

// cleanText returns a short valid text, whatever its encoding.
func cleanText(s string) string { return strings.ToValidUTF8(s[:min(len(s), 200)], "?") }
