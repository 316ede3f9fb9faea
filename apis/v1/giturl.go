package v1

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"strconv"
	"strings"

	"warren.io/warren/apis/meta"
)

// GitURL is the address of a repository.
type GitURL struct {
	// Scheme is https, http, ssh, git or file.
	Scheme string
	// User and Port are "" unless the address has them.
	User, Host, Port string
	// Path is what the server is asked for. With SSH it may be relative, or begin with ~USER.
	Path string
}

var errGitLogin = errors.New("contains a login, which every user could read; put the login into a Secret, and name that Secret in credentials")

var (
	// scpForm matches [USER@]HOST:PATH, which git treats as SSH. Brackets enclose an IPv6 address, or a host with its user or port.
	scpForm = meta.Pattern(`^((?:[^/:\[\]]+@)?(?:\[[^/\]]+\]|[^/:@\[\]]+)):(.+)$`)
	// scpLogin matches USER:PASSWORD@HOST:PATH.
	scpLogin = meta.Pattern(`^[^/:@\[]+:[^/]*@.*:`)
	gitHost  = meta.Pattern(`^[\pL0-9_:][\pL0-9._:%-]*$`)
	// tokenForm matches the tokens that GitHub, GitLab and Azure DevOps take in place of a user.
	tokenForm = meta.Pattern(`^(gh[pousr]_|github_pat_|glpat-|[A-Za-z0-9]{40,}$)`)
)

// ParseGitURL parses an address in one of the forms of git-clone(1). Its errors contain no password.
func ParseGitURL(address string) (GitURL, error) {
	var u GitURL
	var err error
	switch {
	case address == "":
		return u, errors.New("is required, e.g. https://git.example.org/site.git")
	case strings.HasPrefix(address, "/"):
		u = GitURL{Scheme: "file", Path: address}
	case strings.Contains(address, "://"):
		u, err = parseGitScheme(address)
	case scpLogin().MatchString(address):
		err = errGitLogin
	default:
		u = parseSCP(address)
	}
	if err == nil && !u.isValid() {
		err = fmt.Errorf("%q is not a supported address; write https://HOST/PATH, ssh://git@HOST/PATH or file:///PATH", withoutPassword(address))
	}
	return u, err
}

// parseGitScheme parses SCHEME://... It returns the zero value if that fails.
func parseGitScheme(address string) (GitURL, error) {
	p, _ := url.Parse(address) // the error would quote a password
	if p == nil {
		return GitURL{}, nil
	}
	u := GitURL{Scheme: p.Scheme, User: p.User.Username(), Host: p.Hostname(), Port: p.Port(), Path: p.Path}
	if u.Scheme == "git+ssh" || u.Scheme == "ssh+git" {
		u.Scheme = "ssh"
	}
	if _, has := p.User.Password(); has || u.Scheme != "ssh" && tokenForm().MatchString(u.User) {
		return GitURL{}, errGitLogin
	}
	if (u.Scheme == "ssh" || u.Scheme == "git") && strings.HasPrefix(u.Path, "/~") {
		u.Path = u.Path[1:]
	}
	return u, nil
}

// parseSCP parses [USER@]HOST:PATH. It returns the zero value if that fails.
func parseSCP(address string) GitURL {
	m := scpForm().FindStringSubmatch(address)
	if m == nil || m[2][0] == ':' || m[2][0] == '/' && strings.Contains(" https http ssh git file ", " "+m[1]+" ") { // a slash is missing
		return GitURL{}
	}
	u := GitURL{Scheme: "ssh", Host: strings.NewReplacer("[", "", "]", "").Replace(m[1]), Path: m[2]}
	if i := strings.LastIndexByte(u.Host, '@'); i >= 0 {
		u.User, u.Host = u.Host[:i], u.Host[i+1:]
	}
	if host, port, err := net.SplitHostPort(u.Host); err == nil {
		u.Host, u.Port = host, port
	}
	if strings.HasPrefix(u.Path, "/~") {
		u.Path = u.Path[1:]
	}
	return u
}

func (u GitURL) isValid() bool {
	if _, err := strconv.ParseUint(u.Port, 10, 16); err != nil && u.Port != "" || strings.ContainsAny(u.Path, "\x00\n") {
		return false
	}
	switch u.Scheme {
	case "file":
		return (u.Host == "" || u.Host == "localhost") && path.IsAbs(u.Path)
	case "https", "http":
		return gitHost().MatchString(u.Host)
	case "ssh", "git":
		return gitHost().MatchString(u.Host) && !strings.HasPrefix(u.Path, "-") // which the server would take for an option
	}
	return false
}

// GitLimitPrefix begins the URL of a source that has only the rights of its project.
const GitLimitPrefix = "project::"

// IsLimited reports whether the source has only the rights of its project.
func (s *GitSourceSpec) IsLimited() bool { return strings.HasPrefix(s.URL, GitLimitPrefix) }

// Address returns the URL without GitLimitPrefix.
func (s *GitSourceSpec) Address() string { return strings.TrimPrefix(s.URL, GitLimitPrefix) }

// Prepare implements meta.Preparer. It does not restore a missing prefix: a file that works without one would have no
// limit in a new cluster.
func (s *GitSourceSpec) Prepare(old any, p *meta.Problems) {
	switch was, existed := old.(*GitSourceSpec); {
	case !existed, was.IsLimited() == s.IsLimited():
	case was.IsLimited():
		p.Add("spec.url", "must begin with %s, since the source is limited to its project; to lift that, delete it first", GitLimitPrefix)
	default:
		p.Add("spec.url", "cannot begin with %s, since the source has all rights; to limit it, delete it first", GitLimitPrefix)
	}
}

func (s *GitSourceSpec) checkURL(p *meta.Problems, at string) {
	switch u, err := ParseGitURL(s.Address()); {
	case err != nil:
		p.Add(at, "%v", err)
	case s.Credentials != "" && u.Scheme == "http" && !isLoopback(u.Host):
		p.Add(at, "credentials would cross the network in plain text; write https://")
	}
}

func isLoopback(host string) bool {
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// withoutPassword removes the login from a URL, for error messages.
func withoutPassword(address string) string {
	scheme, rest, ok := strings.Cut(address, "://")
	if i := strings.LastIndexByte(rest, '@'); ok && i >= 0 {
		return scheme + "://..." + rest[i:]
	}
	return address
}
