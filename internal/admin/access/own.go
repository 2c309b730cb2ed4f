package access

import (
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// UserFolder returns the folder in which workers leave files for the commands of the same user. It
// returns "" if the user has no cache folder, as in some containers.
func UserFolder(lookupEnv func(string) (string, bool)) string {
	for _, place := range [][2]string{{"XDG_CACHE_HOME"}, {"LocalAppData"}, {"HOME", ".cache"}} {
		if folder, set := lookupEnv(place[0]); set && folder != "" {
			return filepath.Join(folder, place[1], "statefun-kafka")
		}
	}
	return ""
}

// A UserToken is the token that a worker demands if its settings name none. Nothing in a request
// tells a program on this machine from a proxy that speaks for a stranger, so a file has to: only its
// user can read it. All workers of that user share it, because they forward a caller's token.
//
// The file is read for each request. So it does not matter which of two workers writes it last, and
// deleting it replaces the token.
type UserToken struct{ file string } // empty without a UserFolder

// FindUserToken returns the token of the user whose environment is given. It touches no file.
func FindUserToken(lookupEnv func(string) (string, bool)) *UserToken {
	if folder := UserFolder(lookupEnv); folder != "" {
		return &UserToken{filepath.Join(folder, "token")}
	}
	return &UserToken{}
}

// Read returns the token, or "" if no worker has made one that this process may read.
func (u *UserToken) Read() string {
	text, _ := os.ReadFile(u.file)
	return strings.TrimSpace(string(text))
}

// readOrMake returns the token, which it makes if there is none.
func (u *UserToken) readOrMake() (string, error) {
	if token := u.Read(); token != "" {
		return token, nil
	}
	if u.file == "" {
		return "", errors.New("neither HOME nor XDG_CACHE_HOME is set")
	}
	// The rename keeps others from reading half a token.
	token, draft := rand.Text(), u.file+"."+rand.Text()
	err := os.MkdirAll(filepath.Dir(u.file), 0o700)
	if err == nil {
		err = os.WriteFile(draft, []byte(token+"\n"), 0o600)
	}
	if err == nil {
		err = os.Rename(draft, u.file)
	}
	return token, err
}

// check returns nil if given is the token. Its errors are for strangers, so they name no path.
func (u *UserToken) check(given, remedy string) error {
	token, err := u.readOrMake()
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	switch {
	case err != nil:
		return fmt.Errorf("%w: the worker cannot write a token to its user's cache folder (%w); %s", ErrForbidden, err, remedy)
	case subtle.ConstantTimeCompare([]byte(given), []byte(token)) != 1:
		return fmt.Errorf("%w: send the token in the file statefun-kafka/token of the cache folder of the worker's user; %s", ErrUnknown, remedy)
	}
	return nil
}
