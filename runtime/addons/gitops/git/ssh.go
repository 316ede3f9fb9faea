package git

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"

	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
)

// newSSH logs in to a server.
func newSSH(ctx context.Context, s Source, at v1.GitURL) (*stream, error) {
	if len(s.KnownHosts) == 0 {
		return nil, credentialsError(fmt.Sprintf("the credentials need the server's key, as known_hosts: ssh-keyscan %s prints it; "+
			"compare it with the key that its administrators publish", at.Host))
	}
	known, err := knownServers(s.KnownHosts)
	if err != nil {
		return nil, credentialsError("known_hosts in the credentials: " + err.Error())
	}
	login, err := s.sshLogin()
	if err != nil {
		return nil, err
	}
	address := net.JoinHostPort(at.Host, cmp.Or(at.Port, "22"))
	c, err := dialTCP(ctx, address)
	if err != nil {
		return nil, err
	}
	conn, channels, requests, err := ssh.NewClientConn(c, address, &ssh.ClientConfig{User: cmp.Or(at.User, s.Username, "git"),
		Auth: []ssh.AuthMethod{login}, HostKeyCallback: known.HostKeyCallback(), HostKeyAlgorithms: known.HostKeyAlgorithms(address)})
	if err != nil {
		return nil, err // it has closed the connection
	}
	client := ssh.NewClient(conn, channels, requests)
	return &stream{start: func() (io.ReadWriteCloser, error) { return startUploadPack(client, at.Path) }, done: func() { _ = client.Close() }}, nil
}

// sshProgram is git upload-pack on a server.
type sshProgram struct {
	io.Writer
	session        *ssh.Session
	output, errors io.Reader
}

func startUploadPack(client *ssh.Client, path string) (io.ReadWriteCloser, error) {
	session, err := client.NewSession()
	if err != nil {
		return nil, err
	}
	p := &sshProgram{session: session}
	p.Writer, _ = session.StdinPipe() // these only fail after the start
	p.output, _ = session.StdoutPipe()
	p.errors, _ = session.StderrPipe()
	// Like OpenSSH, it does not wait for an answer: a server that drops the variable speaks the old protocol.
	if _, err = session.SendRequest("env", false, ssh.Marshal(struct{ Name, Value string }{"GIT_PROTOCOL", "version=2"})); err == nil {
		err = session.Start("git-upload-pack '" + strings.NewReplacer("'", `'\''`, "!", `'\!'`).Replace(path) + "'")
	}
	if err != nil {
		_ = session.Close()
		return nil, err
	}
	return p, nil
}

// Read returns at the end of the output what the program has complained of, if anything.
func (p *sshProgram) Read(b []byte) (int, error) {
	n, err := p.output.Read(b)
	if errors.Is(err, io.EOF) {
		if said, _ := io.ReadAll(io.LimitReader(p.errors, maxRest)); len(said) > 0 {
			err = refusal(said)
		}
	}
	return n, err
}

func (p *sshProgram) Close() error { return p.session.Close() }

func (s Source) sshLogin() (ssh.AuthMethod, error) {
	if len(s.Identity) == 0 && s.Password == "" {
		return nil, credentialsError("the credentials need a private key, as ssh-privatekey, or a password")
	}
	if len(s.Identity) == 0 {
		return ssh.Password(s.Password), nil
	}
	key, err := ssh.ParsePrivateKey(s.Identity)
	if missing := new(ssh.PassphraseMissingError); errors.As(err, &missing) {
		if s.Password == "" {
			return nil, credentialsError("ssh-privatekey in the credentials has a passphrase; add it under the key password")
		}
		key, err = ssh.ParsePrivateKeyWithPassphrase(s.Identity, []byte(s.Password))
	}
	if err != nil {
		return nil, credentialsError("ssh-privatekey in the credentials is not a private key as made by ssh-keygen, or the passphrase is wrong")
	}
	return ssh.PublicKeys(key), nil
}

// knownServers parses the keys of servers. The library only reads files, so they are in a file in memory.
func knownServers(text []byte) (*knownhosts.HostKeyDB, error) {
	fd, err := unix.MemfdCreate("known_hosts", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "known_hosts")
	defer f.Close()
	if _, err := fmt.Fprintf(f, "%s\n", text); err != nil {
		return nil, err
	}
	file := fmt.Sprintf("/proc/self/fd/%d", fd)
	known, err := knownhosts.NewDB(file)
	if err != nil {
		return nil, errors.New(strings.ReplaceAll(err.Error(), file, "line "))
	}
	return known, nil
}

// explainSSH rewords errors about logins and server keys, or returns "".
func explainSSH(err error) string {
	text := err.Error()
	switch {
	case knownhosts.IsHostKeyChanged(err):
		return "the host key of the server differs from known_hosts in the credentials: the connection may be intercepted, or the key was replaced"
	case knownhosts.IsHostUnknown(err), strings.Contains(text, "knownhosts: key is unknown"):
		return "known_hosts in the credentials has no key for this server"
	case strings.Contains(text, "knownhosts: key mismatch"):
		return "the host key of the server differs from known_hosts in the credentials: the connection may be intercepted, or the key was replaced"
	case strings.Contains(text, "ssh: unable to authenticate"):
		return "the server refuses the login; give it the public key that belongs to the private one"
	}
	return ""
}
