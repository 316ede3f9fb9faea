package gittest

import (
	"bytes"
	"crypto/ed25519"
	"encoding/pem"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

// SSH describes an SSH server with the repository.
type SSH struct {
	URL, KnownHosts string
	// Identity is an accepted private key with the passphrase "phrase".
	Identity string
}

// ServeSSH starts an SSH server on loopback until the end of the test.
func (s *Server) ServeSSH(t *testing.T) SSH {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	host, _ := key(t)
	login, identity := key(t)
	config := &ssh.ServerConfig{PublicKeyCallback: func(c ssh.ConnMetadata, k ssh.PublicKey) (*ssh.Permissions, error) {
		if c.User() != "git" || !bytes.Equal(k.Marshal(), login.PublicKey().Marshal()) {
			return nil, &ssh.ServerAuthError{}
		}
		return nil, nil
	}}
	config.AddHostKey(host)
	var work sync.WaitGroup
	work.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			work.Go(func() { s.answer(c, config) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		work.Wait()
	})
	return SSH{
		URL: "ssh://git@" + l.Addr().String() + filepath.Join(s.Work, ".git"), Identity: identity,
		KnownHosts: knownhosts.Line([]string{l.Addr().String()}, host.PublicKey()),
	}
}

func key(t *testing.T) (ssh.Signer, string) {
	t.Helper()
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKeyWithPassphrase(private, "", []byte("phrase"))
	if err != nil {
		t.Fatal(err)
	}
	return signer, string(pem.EncodeToMemory(block))
}

// answer runs the requested git command.
func (s *Server) answer(c net.Conn, config *ssh.ServerConfig) {
	defer c.Close()
	conn, channels, requests, err := ssh.NewServerConn(c, config)
	if err != nil {
		return
	}
	defer conn.Close()
	go ssh.DiscardRequests(requests)
	for asked := range channels {
		channel, requests, err := asked.Accept()
		if err != nil {
			return
		}
		for r := range requests {
			var command struct{ Text string }
			if r.Type != "exec" || ssh.Unmarshal(r.Payload, &command) != nil {
				_ = r.Reply(false, nil)
				continue
			}
			_ = r.Reply(true, nil)
			program, path, _ := strings.Cut(command.Text, " ")
			cmd := exec.Command("git", strings.TrimPrefix(program, "git-"), strings.Trim(path, "'"))
			cmd.Stdout, cmd.Stderr = channel, channel.Stderr()
			in, err := cmd.StdinPipe() // Run would wait until the other side closes it
			if err == nil {
				err = cmd.Start()
			}
			if err == nil {
				go func() {
					_, _ = io.Copy(in, channel)
					_ = in.Close()
				}()
				err = cmd.Wait()
			}
			status := struct{ Code uint32 }{}
			if err != nil {
				status.Code = 1
			}
			_, _ = channel.SendRequest("exit-status", false, ssh.Marshal(status))
			_ = channel.Close()
		}
	}
}
