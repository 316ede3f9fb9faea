package target

import (
	"fmt"
	"io"
	"strings"
)

// Credentials are the data of a Secret. Keys that a target has no use for are ignored.
type Credentials map[string][]byte

// The keys of Credentials.
const (
	KeyAccessKeyID     = "accessKeyID"     // S3
	KeySecretAccessKey = "secretAccessKey" // S3
	KeySessionToken    = "sessionToken"    // S3, optional
	KeyCA              = "ca"              // S3, optional: a private certificate authority
	KeyPassword        = "password"        // SFTP: of the user, or of an encrypted identity
	KeyIdentity        = "ssh-privatekey"  // SFTP: a private key
	KeyKnownHosts      = "known_hosts"     // SFTP: the server's public key
)

// Format keeps credentials out of logs and errors.
func (Credentials) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "(credentials)") }

// line returns a value without the line break that editors and echo add.
func (c Credentials) line(key string) string { return strings.TrimRight(string(c[key]), "\r\n") }

// LocalCredentials returns the credentials of somebody who runs a command.
func LocalCredentials(l Location, file string) (Credentials, error) { return Credentials{}, nil }
