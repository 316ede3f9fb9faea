package target

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Kind is a kind of target.
type Kind string

// The kinds. Open does not handle Node, which needs a cluster.
const (
	Directory Kind = "directory"
	S3        Kind = "s3"
	SFTP      Kind = "sftp"
	Node      Kind = "node"
)

// Location is the URL of a target. It contains nothing secret.
type Location struct {
	Kind Kind
	// Host is the bucket, the SFTP server with or without a port, or the node.
	Host string
	// Path is absolute, or empty. On an SFTP server, /~ is the user's home.
	Path string
	// User is who logs in to the SFTP server.
	User string
	// Endpoint and Region are those of an S3 server. Without an endpoint, it is Amazon's.
	Endpoint, Region string
	// VersionAt, if set, shows a bucket with versioning as it was then.
	VersionAt time.Time
}

var (
	errForm = errors.New("a target is a directory, s3://BUCKET/PREFIX?endpoint=URL&region=NAME, " +
		"sftp://USER@HOST:PORT/PATH or node://NAME")
	errSecretInURL = errors.New("the URL of a target must not contain a password or key; put it in the credentials")
)

// Parse reads the URL of a target. A relative path starts at the working directory.
// Errors do not repeat the text, since somebody may have put a password in it.
func Parse(text string) (Location, error) {
	if !strings.Contains(text, "://") {
		return parseDirectory(text)
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.Fragment != "" {
		return Location{}, errForm
	}
	l := Location{Kind: Kind(u.Scheme), Host: u.Host, User: u.User.Username()}
	if _, has := u.User.Password(); has || l.User != "" && l.Kind != SFTP {
		return Location{}, errSecretInURL
	}
	if u.Path != "" {
		l.Path = path.Clean(u.Path)
	}
	if l.Path == "/" && l.Kind != SFTP {
		l.Path = ""
	}
	switch {
	case l.Kind == S3:
		err = l.parseS3(u)
	case u.RawQuery != "":
		err = errForm
	case l.Kind == SFTP && l.User == "":
		err = errors.New("an SFTP target needs a user: sftp://USER@HOST/PATH")
	case l.Kind == SFTP:
		err = checkPort(u)
	case l.Kind != Node || u.Port() != "":
		err = errForm
	}
	if err != nil {
		return Location{}, err
	}
	return l, nil
}

func parseDirectory(text string) (Location, error) {
	// What scp and restic take for a server, as in nas:/backups, must not become a local directory. C: is a drive.
	first, _, _ := strings.Cut(filepath.ToSlash(text), "/")
	if text == "" || strings.Index(first, ":") > 1 {
		return Location{}, errForm
	}
	dir, err := filepath.Abs(text)
	return Location{Kind: Directory, Path: dir}, err
}

func (l *Location) parseS3(u *url.URL) (err error) {
	if strings.Contains(u.Host, ":") {
		return errors.New("an S3 target begins with the bucket: s3://BUCKET/PREFIX?endpoint=https://HOST:PORT")
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return errForm
	}
	for key := range query {
		if key != "endpoint" && key != "region" && key != "versionAt" {
			return errors.New("the URL of an S3 target has no parameters but endpoint, region and versionAt")
		}
	}
	if query.Has("versionAt") {
		text := strings.ReplaceAll(query.Get("versionAt"), " ", "+") // a query makes a space of the zone's sign
		at, err := time.Parse(time.RFC3339, text)
		if err != nil || at.IsZero() {
			return errors.New("versionAt is a time with its zone, like 2026-01-02T15:04:05Z")
		}
		l.VersionAt = at.UTC()
	}
	l.Region = query.Get("region")
	if query.Has("endpoint") { // an empty one is an unset variable, and must not lead to Amazon
		l.Endpoint, err = parseEndpoint(query.Get("endpoint"))
	}
	return err
}

// parseEndpoint returns SCHEME://HOST for the address of an S3 server.
func parseEndpoint(text string) (string, error) {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	malformed := errors.New("the endpoint of an S3 target is https://HOST, or http://HOST, with or without a port")
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return "", malformed
	}
	if u.User != nil {
		return "", errSecretInURL
	}
	endpoint := u.Scheme + "://" + u.Host
	isHTTP := u.Scheme == "https" || u.Scheme == "http"
	if !isHTTP || !strings.EqualFold(endpoint, strings.TrimSuffix(text, "/")) {
		return "", malformed
	}
	return endpoint, checkPort(u)
}

func checkPort(u *url.URL) error {
	if u.Port() == "" {
		return nil
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); err != nil || port == 0 {
		return fmt.Errorf("the port of %s is not between 1 and 65535", u.Hostname())
	}
	return nil
}

// String returns a URL that Parse reads as the same location.
func (l Location) String() string {
	if l.Kind == Directory {
		return l.Path
	}
	u := url.URL{Scheme: string(l.Kind), Host: l.Host, Path: l.Path}
	if l.User != "" {
		u.User = url.User(l.User)
	}
	query := url.Values{}
	if l.Endpoint != "" {
		query.Set("endpoint", l.Endpoint)
	}
	if l.Region != "" {
		query.Set("region", l.Region)
	}
	if !l.VersionAt.IsZero() {
		query.Set("versionAt", l.VersionAt.Format(time.RFC3339Nano))
	}
	u.RawQuery = strings.NewReplacer("%3A", ":", "%2F", "/").Replace(query.Encode())
	return u.String()
}
