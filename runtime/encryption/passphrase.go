package encryption

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/term"
)

// PassphraseVariable is the environment variable that is used if no file is named.
const PassphraseVariable = "WARREN_PASSPHRASE"

// minPassphrase is the minimum length of a new passphrase: rounds do not help against one that is guessed at once.
const minPassphrase = 8

// maxPassphraseFile is how much of a file is read: more than a Secret holds.
const maxPassphraseFile = 4 << 20

var errEmptyPassphrase = errors.New("the passphrase is empty")

// ErrNoPassphrase means that there is no passphrase.
var ErrNoPassphrase = errors.New("a passphrase is required, and there is no terminal to ask for it")

// NewPassphrase reads a new passphrase from a file, or from the environment, or from the terminal, which asks twice and does not show it.
// It fails if the passphrase is too short.
func NewPassphrase(file string, getenv func(string) string) (string, error) {
	p, _, err := readPassphrase(file, getenv, true)
	switch {
	case err != nil:
		return "", err
	case p == "":
		return "", errEmptyPassphrase
	case len(p) < minPassphrase:
		return "", fmt.Errorf("the passphrase is too short: use at least %d characters", minPassphrase)
	}
	return p, nil
}

// readPassphrase returns the passphrase, and the bytes that it was read from.
func readPassphrase(file string, getenv func(string) string, fresh bool) (string, []byte, error) {
	if file != "" {
		data, err := readPassphraseFile(file)
		if err != nil {
			return "", nil, fmt.Errorf("read passphrase: %w", err)
		}
		return parseFile(data), data, nil
	}
	p := getenv(PassphraseVariable)
	if p == "" {
		var err error
		if p, err = promptPassphrase(fresh); err != nil {
			return "", nil, err
		}
	}
	return ParsePassphrase([]byte(p)), []byte(p), nil
}

func readPassphraseFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxPassphraseFile))
}

func promptPassphrase(twice bool) (string, error) {
	p, err := Prompt(os.Stdin, "Passphrase: ")
	if err != nil || !twice {
		return p, err
	}
	again, err := Prompt(os.Stdin, "Repeat passphrase: ")
	if err == nil && again != p {
		err = errors.New("the two passphrases differ")
	}
	return p, err
}

// Prompt reads a line that the terminal does not show. It returns ErrNoPassphrase if there is no terminal.
func Prompt(tty *os.File, prompt string) (string, error) {
	fd := int(tty.Fd())
	if !term.IsTerminal(fd) {
		return "", ErrNoPassphrase
	}
	_, _ = fmt.Fprint(os.Stderr, prompt)
	line, err := term.ReadPassword(fd)
	_, _ = fmt.Fprintln(os.Stderr)
	if err != nil {
		return "", fmt.Errorf("read passphrase: %w", err)
	}
	return string(line), nil
}
