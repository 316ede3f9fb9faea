package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/volumebackup"
)

// Source is a target whose backups are read.
type Source struct {
	target      target.Target
	repo        *repository.Repository
	only        repository.Series
	passphrases []string
	releases    []func() // of its holds
}

// IsURL reports whether a user means a target rather than a backup file.
func IsURL(text string) bool {
	info, err := os.Stat(text)
	return strings.Contains(text, "://") || err == nil && info.IsDir()
}

// MayHaveBackups is like IsURL, but false for a directory that no site has used as its target.
func MayHaveBackups(text string) bool {
	top, _, _ := strings.Cut(repository.Series{}.Prefix(), "/")
	return IsURL(text + "/" + top)
}

// Open opens a target with the credentials of the user, which may be in a file.
func Open(url, credentialsFile string, passphrases []string) (*Source, error) {
	return open(url, passphrases, target.Options{}, func(l target.Location) (target.Credentials, error) {
		return target.LocalCredentials(l, credentialsFile)
	})
}

// OpenWith opens a target with the data of its Secret. It takes no credentials from this machine.
func OpenWith(url string, credentials target.Credentials, passphrases []string) (*Source, error) {
	return open(url, passphrases, target.Options{}, given(credentials))
}

// OpenFromAfar is like OpenWith for a target that this machine may not reach at all. It gives up early.
func OpenFromAfar(url string, credentials target.Credentials, passphrases []string) (*Source, error) {
	return open(url, passphrases, target.Options{Timeout: 5 * time.Second, RetryDelay: 100 * time.Millisecond}, given(credentials))
}

type findCredentials func(target.Location) (target.Credentials, error)

func given(c target.Credentials) findCredentials {
	return func(target.Location) (target.Credentials, error) { return c, nil }
}

func open(url string, passphrases []string, o target.Options, find findCredentials) (*Source, error) {
	location, err := target.Parse(url)
	if err != nil {
		return nil, err
	}
	if location.Kind == target.Node {
		return nil, errors.New("only its cluster reaches a node:// target; on that node, name the directory instead: " +
			"the path in the URL, or DATA_DIR/volumes/backups/repository")
	}
	credentials, err := find(location)
	if err != nil {
		return nil, err
	}
	o.Credentials, o.Visiting = credentials, true
	t, err := target.Open(location, o)
	if err != nil {
		return nil, err
	}
	return &Source{target: t, repo: repository.Open(t, passphrases...), passphrases: passphrases}, nil
}

// OpenVolume opens the backups of one volume with their key, as a node does.
func OpenVolume(t target.Target, key repository.Key, cluster, volume string) *Source {
	only := repository.Series{Cluster: cluster, Kind: repository.Volume, Name: volume}
	return &Source{target: t, repo: repository.OpenWithKeys(t, key), only: only}
}

// Passphrase returns the passphrase with which a user has opened a source.
func Passphrase(s *Source) string { return s.passphrases[0] }

// Hold keeps their site from pruning backups until Close. If it fails, they can still be read.
func (s *Source) Hold(ctx context.Context, backups ...Backup) error {
	release, err := s.repo.Hold(ctx, stored(backups)...)
	s.releases = append(s.releases, release)
	if err != nil && !errors.Is(err, target.ErrPast) {
		return fmt.Errorf("if the site is running, it may prune a backup during the transfer: %w", err)
	}
	return nil
}

// Close releases the holds, and closes the target.
func (s *Source) Close() error {
	for _, release := range s.releases {
		release()
	}
	return s.target.Close()
}

// List returns the backups of a subject, or with "" all. The other methods take only backups that it has returned.
func (s *Source) List(ctx context.Context, of Subject) (Catalog, error) {
	only := s.only
	if name := of.Volume(); name != "" {
		only.Kind, only.Name = repository.Volume, name
	}
	listing, err := s.repo.List(ctx, only)
	return catalogOf(listing), err
}

// ListWithHidden is like List for all subjects, with the deleted backups that a bucket has kept. Only Prune takes those.
func (s *Source) ListWithHidden(ctx context.Context) (Catalog, error) {
	listing, err := s.repo.ListWithHidden(ctx)
	return catalogOf(listing), err
}

func stored(all []Backup) (backups []repository.Backup) {
	for _, b := range all {
		backups = append(backups, b.stored)
	}
	return backups
}

// Verdict is the result of reading backups completely.
type Verdict struct {
	Catalog // with the problems that were found
	// Damage lists the damaged objects, also those whose damage is in blocks that none of the backups uses.
	Damage []string `json:"damage,omitempty"`
	// Unrecorded is why the damage could not be recorded on the target, where it tells the site to send the data again.
	Unrecorded string `json:"unrecorded,omitempty"`
}

// Verify reads all that the backups in a catalog need. An error means that it could not finish.
func (s *Source) Verify(ctx context.Context, c Catalog) (Verdict, error) {
	damage, err := s.repo.Verify(ctx, stored(c.Backups)...)
	if err != nil {
		return Verdict{}, err
	}
	for _, u := range c.Unreadable {
		if u.Damaged {
			damage = append(damage, repository.Damage{Object: u.Object, Err: errors.New("is damaged")})
		}
	}
	v, problems := Verdict{Catalog: Catalog{Unreadable: c.Unreadable}}, map[string]string{}
	for _, d := range damage {
		v.Damage = append(v.Damage, d.Error())
		for _, b := range d.Backups {
			problems[b.ID] = d.Error()
		}
	}
	for _, b := range c.Backups {
		b.Problem = problems[b.ID]
		v.Backups = append(v.Backups, b)
	}
	if err := s.repo.MarkDamaged(ctx, damage); err != nil {
		v.Unrecorded = err.Error()
	}
	return v, nil
}

// Rehearse reads one backup as a restore does, and writes nothing. Unlike Verify, it fails if the backup was pruned.
func (s *Source) Rehearse(ctx context.Context, b Backup) error {
	if err := s.Walk(ctx, b, volumebackup.Discard); err != nil {
		return err
	}
	now, err := s.repo.List(ctx, b.stored.Series) // reading may have taken hours
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(now.Backups, func(other repository.Backup) bool { return other.ID == b.ID }) {
		return fmt.Errorf("backup %s was removed from the target while it was read; choose another one", b.ID)
	}
	return nil
}

// Remove removes backups, and the data that only they need.
func (s *Source) Remove(ctx context.Context, all []Backup) error {
	return s.repo.Remove(ctx, stored(all)...)
}

// PruneOptions are the settings of Prune.
type PruneOptions = repository.PruneOptions

// Prune removes those of some backups that are not to be kept, and returns them, also with an error.
func (s *Source) Prune(ctx context.Context, among []Backup, o PruneOptions) (Catalog, error) {
	o.Spare = BeforeReplacements
	pruned, err := s.repo.Prune(ctx, stored(among), o)
	return catalogOf(repository.Listing{Backups: pruned}), err
}

// RemoveUnreadable removes backups that do not open. The site frees their data when it next prunes.
func (s *Source) RemoveUnreadable(ctx context.Context, all []Unreadable) error {
	var objects []repository.Unreadable
	for _, u := range all {
		objects = append(objects, repository.Unreadable{Object: u.Object})
	}
	return s.repo.RemoveUnreadable(ctx, objects...)
}

// Walk passes the files of a volume to a sink.
func (s *Source) Walk(ctx context.Context, b Backup, to volumebackup.Sink) error {
	return s.repo.Walk(ctx, b.stored, "", to)
}

// Unpack restores a backup on a node, into an empty directory. It calls room before each write.
func (s *Source) Unpack(ctx context.Context, b Backup, dir string, room func(bytes int64) error) error {
	return s.repo.Extract(ctx, b.stored, dir, repository.ExtractOptions{Room: room})
}

// Write writes the state as text, the images as an OCI archive, or what a volume has at a path as a tar archive.
func (s *Source) Write(ctx context.Context, b Backup, path string, w io.Writer) error {
	switch {
	case b.Of == State:
		return s.repo.WriteFile(ctx, b.stored, StateFile, w)
	case b.Of == Images:
		return s.repo.WriteFile(ctx, b.stored, ImagesFile, w)
	case b.Of.Volume() != "":
		return s.repo.WriteTar(ctx, b.stored, path, w)
	}
	return fmt.Errorf("backups of %s need a later release", b.Of)
}
