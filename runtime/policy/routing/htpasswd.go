package routing

import (
	"cmp"
	"crypto/md5"  //nolint:gosec // the default of htpasswd
	"crypto/sha1" //nolint:gosec // htpasswd -s
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"golang.org/x/crypto/bcrypt"
)

// This file reads the password files that protect routes.

// maxBcryptCost takes about a second. Anybody can start a check, and none can be interrupted.
const maxBcryptCost = 14

// ParsePasswords returns the hashes of the usable lines by user, and the first problem. That quotes nothing.
func ParsePasswords(text string) (hashes map[string]string, problem error) {
	hashes = map[string]string{}
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		name, rest, _ := strings.Cut(line, ":")
		hash, _, _ := strings.Cut(rest, ":") // a comment may follow
		if name != "" && isUsableHash(hash) {
			hashes[name] = cmp.Or(hashes[name], hash)
		} else if problem == nil {
			problem = fmt.Errorf("line %d is ignored: it is not USER:HASH with bcrypt up to cost %d, MD5 or SHA-1",
				i+1, maxBcryptCost)
		}
	}
	if len(hashes) == 0 && problem == nil {
		problem = errors.New("it is missing or has no users")
	}
	return hashes, problem
}

func isUsableHash(hash string) bool {
	if _, _, ok := splitMD5(hash); ok {
		return true
	}
	if sum, ok := strings.CutPrefix(hash, "{SHA}"); ok {
		return len(sum) == base64.StdEncoding.EncodedLen(sha1.Size)
	}
	cost, err := bcrypt.Cost([]byte(hash))
	return err == nil && cost <= maxBcryptCost
}

func splitMD5(hash string) (magic, salt string, ok bool) {
	parts := strings.Split(hash, "$")
	if len(parts) != 4 || parts[0] != "" || len(parts[3]) != 22 {
		return "", "", false
	}
	return "$" + parts[1] + "$", parts[2], parts[1] == "apr1" || parts[1] == "1"
}

// MatchesPassword reports whether a password has a hash that ParsePasswords has returned.
func MatchesPassword(hash, password string) bool {
	var computed string
	switch magic, salt, isMD5 := splitMD5(hash); {
	case isMD5:
		computed = md5Crypt(magic, salt, password)
	case strings.HasPrefix(hash, "{SHA}"):
		sum := sha1.Sum([]byte(password)) //nolint:gosec // the user's choice
		computed = "{SHA}" + base64.StdEncoding.EncodeToString(sum[:])
	default:
		return bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
	}
	return subtle.ConstantTimeCompare([]byte(computed), []byte(hash)) == 1
}

// md5Crypt is the crypt(3) of FreeBSD, which Apache uses with another magic.
func md5Crypt(magic, salt, password string) string {
	digest := func(text string) string {
		sum := md5.Sum([]byte(text)) //nolint:gosec // the user's choice
		return string(sum[:])
	}
	filler := strings.Repeat(digest(password+salt+password), len(password)/md5.Size+1)
	text := []byte(password + magic + salt + filler[:len(password)])
	for n := len(password); n > 0; n >>= 1 {
		text = append(text, [2]byte{password[0], 0}[n&1])
	}
	sum := digest(string(text))
	for round := range 1000 {
		first, last := sum, password
		if round%2 != 0 {
			first, last = password, sum
		}
		if round%3 != 0 {
			first += salt
		}
		if round%7 != 0 {
			first += password
		}
		sum = digest(first + last)
	}
	const alphabet = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	out := []byte(magic + salt + "$")
	for _, group := range [][]int{{0, 6, 12}, {1, 7, 13}, {2, 8, 14}, {3, 9, 15}, {4, 10, 5}, {11}} {
		bits := 0
		for _, i := range group {
			bits = bits<<8 | int(sum[i])
		}
		for range len(group) + 1 {
			out, bits = append(out, alphabet[bits&63]), bits>>6
		}
	}
	return string(out)
}
