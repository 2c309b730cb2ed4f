package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/ProtonMail/go-crypto/openpgp"
	"github.com/ProtonMail/go-crypto/openpgp/armor"
)

const (
	checksumFile = "SHA256SUMS"
	notesFile    = "NOTES.md"
	keyFile      = "statefun-kafka.asc" // the public key
)

// writeNotes writes what CHANGELOG.md says of the version. Links to pages of the repository lead to the pages of this version.
func (s *source) writeNotes(out string) error {
	text, err := os.ReadFile(filepath.Join(s.root, "CHANGELOG.md"))
	if err != nil {
		return fmt.Errorf("read the changelog: %w", err)
	}
	notes := section(string(text), s.number())
	if notes == "" {
		say("CHANGELOG.md has no section %q, so the notes are those of \"Unreleased\"", s.number())
		notes = section(string(text), "Unreleased")
	}
	if notes == "" {
		return fmt.Errorf("CHANGELOG.md has neither a section %q nor one \"Unreleased\"", s.number())
	}
	return write(out, notesFile, []byte(notes+"\n"))
}

// section is the text below the heading "## NAME"; a date may follow the name.
func section(text, name string) string {
	var lines []string
	inside := false
	for line := range strings.Lines(text) {
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			words := strings.Fields(heading)
			inside = len(words) > 0 && strings.Trim(words[0], "[]") == name
			continue
		}
		if inside {
			lines = append(lines, line)
		}
	}
	return strings.TrimSpace(strings.Join(lines, ""))
}

// writeChecksums writes the checksums of all files, and signs them if there is a key. So one signature covers the release, and the
// packages are the same with and without a key.
func writeChecksums(o order) error {
	entries, err := os.ReadDir(o.out)
	if err != nil {
		return fmt.Errorf("read the folder of the release: %w", err)
	}
	var sums bytes.Buffer
	for _, e := range entries {
		content, err := os.ReadFile(filepath.Join(o.out, e.Name()))
		if err != nil {
			return fmt.Errorf("read a file of the release: %w", err)
		}
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(content), e.Name())
	}
	if err := write(o.out, checksumFile, sums.Bytes()); err != nil {
		return err
	}
	if o.key == "" {
		say("nothing is signed: no key was given")
		return nil
	}
	signature, public, err := sign(sums.Bytes(), o.key, o.password)
	if err != nil {
		return fmt.Errorf("sign the checksums with %s: %w", o.key, err)
	}
	if err := write(o.out, keyFile, public); err != nil {
		return err
	}
	return write(o.out, checksumFile+".asc", signature)
}

// sign returns the signature, and the public key that it is checked with.
func sign(content []byte, path, password string) (signature, public []byte, err error) {
	text, err := os.Open(path)
	if err != nil {
		return nil, nil, fmt.Errorf("open the key: %w", err)
	}
	defer text.Close()
	keys, err := openpgp.ReadArmoredKeyRing(text)
	if err != nil {
		return nil, nil, fmt.Errorf("read the key, which gpg --export-secret-keys --armor writes: %w", err)
	}
	key := keys[0]
	if key.PrivateKey == nil {
		return nil, nil, errors.New("it is a public key; want the private one")
	}
	if key.PrivateKey.Encrypted {
		if err := key.DecryptPrivateKeys([]byte(password)); err != nil {
			return nil, nil, fmt.Errorf("the password in SIGNING_PASSWORD: %w", err)
		}
	}
	var signed, exported bytes.Buffer
	if err := openpgp.ArmoredDetachSign(&signed, key, bytes.NewReader(content), nil); err != nil {
		return nil, nil, fmt.Errorf("sign: %w", err)
	}
	w, err := armor.Encode(&exported, openpgp.PublicKeyType, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("write the public key: %w", err)
	}
	if err := errors.Join(key.Serialize(w), w.Close()); err != nil {
		return nil, nil, fmt.Errorf("write the public key: %w", err)
	}
	return signed.Bytes(), append(exported.Bytes(), '\n'), nil
}
