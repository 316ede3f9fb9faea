package git

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"

	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

func TestSSH(t *testing.T) {
	s := gittest.Serve(t, nil)
	server := s.ServeSSH(t)
	first := s.Commit(map[string]string{"a.yaml": "x: 1\n"})
	c := &Cache{Dir: filepath.Join(t.TempDir(), "x")}
	good := Source{URL: server.URL, Identity: []byte(server.Identity), Password: "phrase", KnownHosts: []byte(server.KnownHosts)}
	if got, err := c.Fetch(t.Context(), good); err != nil || got.Hash != first {
		t.Fatalf("%+v, %v", got, err)
	}
	second := s.Commit(map[string]string{"a.yaml": "x: 2\n"})
	if got, err := c.Fetch(t.Context(), good); err != nil || got.Hash != second {
		t.Fatalf("%+v, %v", got, err)
	}
	other := s.ServeSSH(t)
	for want, change := range map[string]func(*Source){
		"ssh-keyscan 127.0.0.1": func(s *Source) { s.KnownHosts = nil },
		"has no key for this server": func(s *Source) {
			s.KnownHosts = []byte(strings.Replace(server.KnownHosts, "127.0.0.1", "127.0.0.2", 1))
		},
		"differs from known_hosts":              func(s *Source) { s.URL, s.KnownHosts = server.URL, []byte(mixed(server, other)) },
		"refuses the login":                     func(s *Source) { s.Identity = []byte(other.Identity) },
		"passphrase; add it":                    func(s *Source) { s.Password = "" },
		"or the passphrase is wrong":            func(s *Source) { s.Password = "wrong" },
		"need a private key, as ssh-privatekey": func(s *Source) { s.Identity, s.Password = nil, "" },
		"no such repository":                    func(s *Source) { s.URL += "x" },
	} {
		from := good
		change(&from)
		if _, err := c.Fetch(t.Context(), from); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "phrase\"") {
			t.Errorf("%s: %v", want, err)
		}
	}
}

// mixed has the key of one server under the address of another.
func mixed(address, key gittest.SSH) string {
	host, _, _ := strings.Cut(address.KnownHosts, " ")
	_, rest, _ := strings.Cut(key.KnownHosts, " ")
	return host + " " + rest
}

func TestAuthority(t *testing.T) {
	s := gittest.Serve(t, nil)
	first := s.Commit(map[string]string{"a.yaml": "x: 1\n"})
	address, authority := s.ServeTLS(t)
	c := &Cache{Dir: filepath.Join(t.TempDir(), "x")}
	from := Source{URL: address, Username: "anna", Password: "secret", CA: authority}
	if got, err := c.Fetch(t.Context(), from); err != nil || got.Hash != first {
		t.Fatalf("%+v, %v", got, err)
	}
	from.CA = nil
	if _, err := c.Fetch(t.Context(), from); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Error(err)
	}
}

func TestDirectory(t *testing.T) {
	s := gittest.Serve(t, nil)
	first := s.Commit(map[string]string{"a.yaml": "x: 1\n"})
	c := &Cache{Dir: filepath.Join(t.TempDir(), "x")}
	from := Source{URL: "file://" + s.Work}
	if got, err := c.Fetch(t.Context(), from); err != nil || got.Hash != first {
		t.Fatalf("%+v, %v", got, err)
	}
	second := s.Commit(map[string]string{"a.yaml": "x: 2\n"})
	bare := filepath.Join(t.TempDir(), "bare.git")
	s.Git(s.Work, "clone", "-q", "--bare", s.Work, bare)
	if got, err := c.Fetch(t.Context(), Source{URL: "file://" + bare}); err != nil || got.Hash != second {
		t.Fatalf("%+v, %v", got, err)
	}
	s.Git(s.Work, "tag", "-a", "v1", "-m", "one", first)
	s.Git(s.Work, "config", "core.repositoryformatversion", "1")
	s.Git(s.Work, "config", "extensions.worktreeConfig", "true") // as git sparse-checkout does
	s.Git(s.Work, "checkout", "-q", "--detach")
	loose := s.Commit(map[string]string{"a.yaml": "x: 3\n"})
	for ref, want := range map[string]string{"v1": first, "^1": first, "main": second, loose: loose} {
		from.Ref = ref
		if got, err := c.Fetch(t.Context(), from); err != nil || got.Hash != want {
			t.Errorf("%s: %+v, %v", ref, got, err)
		}
	}
	if entries, _ := os.ReadDir(c.Dir); len(entries) > 0 {
		t.Error("the history was copied")
	}
	s.Git(s.Work, "symbolic-ref", "HEAD", "refs/heads/master")
	if _, err := c.Fetch(t.Context(), Source{URL: "file://" + s.Work}); err == nil || !strings.Contains(err.Error(), "set ref") {
		t.Error(err)
	}
	if _, err := c.Fetch(t.Context(), Source{URL: "file://" + t.TempDir()}); err == nil || !strings.Contains(err.Error(), "no such repository") {
		t.Error(err)
	}
	for address, want := range map[string]string{"file:///srv/git/": "/srv/git", "file:///srv/../home/x.git": "/home/x.git", "file:///": "/", "/srv/git": "/srv/git", "https://example.org/x": "", "git@example.org:x": ""} {
		if got := Local(address); got != want {
			t.Errorf("%s is the directory %q", address, got)
		}
	}
}

func TestVersions(t *testing.T) {
	s := gittest.Serve(t, nil)
	commits := map[string]string{}
	for _, tag := range []string{"v1.2.0", "v1.10.0", "2.0.0", "v2.1.0-rc.1", "nightly"} {
		commits[tag] = s.Commit(map[string]string{"a.yaml": "x: " + tag + "\n"})
		s.Git(s.Work, "tag", "-a", tag, "-m", tag)
	}
	c := &Cache{Dir: filepath.Join(t.TempDir(), "x")}
	from := Source{URL: s.URL, Username: "anna", Password: "secret"}
	for among, want := range map[string]string{"^1.2": "v1.10.0", ">=1 <3": "2.0.0", "*": "2.0.0", ">=2.1.0-0": "v2.1.0-rc.1", "~1.2": "v1.2.0", "2.0.0": "2.0.0"} {
		from.Ref = among
		if got, err := c.Fetch(t.Context(), from); err != nil || got.Hash != commits[want] || got.Version != want && among != "2.0.0" {
			t.Errorf("%s: %+v, %v", among, got, err)
		}
	}
	from.Ref = ">=3"
	if _, err := c.Fetch(t.Context(), from); err == nil || !strings.Contains(err.Error(), "no tag matches the version range >=3") {
		t.Error(err)
	}
}

func TestSigned(t *testing.T) {
	s := gittest.Serve(t, nil)
	anna, berta := sshKey(t, "anna"), sshKey(t, "berta")
	signing := func(key string, args ...string) {
		s.Git(s.Work, append([]string{"-c", "gpg.format=ssh", "-c", "user.signingkey=" + key}, args...)...)
	}
	s.Commit(map[string]string{"a.yaml": "x: 1\n"})
	c := &Cache{Dir: filepath.Join(t.TempDir(), "x")}
	pgp, public := pgpKeys(t)
	from := Source{URL: s.URL, Username: "anna", Password: "secret", Signers: []string{public, text(t, anna+".pub")}}
	check := func(what, ref, signer, want string) {
		t.Helper()
		from.Ref = ref
		got, err := c.Fetch(t.Context(), from)
		if want == "" && (err != nil || !strings.HasPrefix(got.Signer, signer)) {
			t.Errorf("%s: %+v, %v", what, got, err)
		}
		if want != "" && (err == nil || !strings.Contains(err.Error(), want) || got.Hash == "" || got.Files != nil) {
			t.Errorf("%s: %+v, %v", what, got, err)
		}
	}
	check("no signature", "main", "", "it has no signature")
	signing(anna, "commit", "-q", "--allow-empty", "-S", "-m", "hers")
	check("hers", "main", "anna", "")
	signing(berta, "commit", "-q", "--allow-empty", "-S", "-m", "of another one")
	check("of another one", "main", "", "is not trusted")
	signing(anna, "tag", "-s", "-m", "fine", "v1")
	check("the tag is hers", "v1", "anna", "")
	check("the branch still is not", "main", "", "is not trusted") // though its commit is there
	signing(berta, "commit", "-q", "--allow-empty", "-S", "-m", "another")
	signing(berta, "tag", "-s", "-m", "fine", "v2")
	check("both of another one", "v2", "", "is not trusted")

	// By OpenPGP, as gpg does it.
	raw := s.Git(s.Work, "cat-file", "commit", "HEAD")
	head, message, _ := strings.Cut(raw, "\n\n")
	head = head[:strings.Index(head, "\ngpgsig")]
	plain := head + "\n\n" + message + "\n"
	var sign bytes.Buffer
	if err := openpgp.ArmoredDetachSign(&sign, pgp, strings.NewReader(plain), nil); err != nil {
		t.Fatal(err)
	}
	commit := func(message string) {
		t.Helper()
		cmd := exec.Command("git", "hash-object", "-t", "commit", "-w", "--stdin")
		cmd.Dir = s.Work
		cmd.Stdin = strings.NewReader(head + "\ngpgsig " + strings.ReplaceAll(strings.TrimSpace(sign.String()), "\n", "\n ") + "\n\n" + message + "\n")
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		s.Git(s.Work, "update-ref", "refs/heads/main", strings.TrimSpace(string(out)))
	}
	commit(message)
	check("OpenPGP", "main", "Carla", "")
	commit(message + "x")
	check("OpenPGP, changed", "main", "", "signature is not valid")
	from.Signers = from.Signers[1:]
	commit(message)
	check("OpenPGP of another one", "main", "", "is not among them")
}

func sshKey(t *testing.T, whose string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), whose)
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", whose, "-f", file).CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	return file
}

func text(t *testing.T, file string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func pgpKeys(t *testing.T) (*openpgp.Entity, string) {
	t.Helper()
	e, err := openpgp.NewEntity("Carla", "", "carla@example.org", nil)
	if err != nil {
		t.Fatal(err)
	}
	var public bytes.Buffer
	w, err := armor.Encode(&public, openpgp.PublicKeyType, nil)
	if err == nil {
		err = e.Serialize(w)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return e, public.String()
}

func TestCheckSigner(t *testing.T) {
	_, public := pgpKeys(t)
	for key, fine := range map[string]bool{
		public: true, text(t, sshKey(t, "anna")+".pub"): true, "": false, "anna": false, text(t, sshKey(t, "anna")): false, public[:80]: false,
	} {
		if err := CheckSigner(key); (err == nil) != fine {
			t.Errorf("%.60s: %v", key, err)
		}
	}
}
