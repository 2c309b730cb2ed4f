package module

import (
	"errors"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// webOrigins reads the origins whose web pages may be clients of an HTTP ingress.
func webOrigins(o *object) (origins []string) {
	const example = "origins: [https://shop.example.com, http://localhost:3000]"
	if n, ok := o.lookup("origins"); ok && n.kind() == "a list" && len(n.list()) == 0 {
		return nil // by which an override takes away the origins of a generated module
	}
	for _, n := range o.names("origins", example) {
		if !n.needText() {
			continue
		}
		text, ok := n.text()
		if !ok {
			continue
		}
		origin, err := parseWebOrigin(text)
		if err != nil {
			n.report(err.Error(), "write "+example)
		} else if !slices.Contains(origins, origin) {
			origins = append(origins, origin)
		}
	}
	return origins
}

var webHost = regexp.MustCompile(`^[a-z0-9_.-]+$`)

// parseWebOrigin returns an origin as browsers send it, because any other spelling would never match. Its errors leave out the text, which may
// have a password.
func parseWebOrigin(text string) (string, error) {
	u, err := url.Parse(strings.ToLower(text))
	switch {
	case strings.Contains(text, "*"):
		return "", errors.New("an origin cannot be a pattern, so each one has to be named")
	case err != nil || u.Scheme == "" || u.Scheme == "file" || u.Hostname() == "":
		return "", errors.New("an origin is the scheme, the host and perhaps the port of a web server")
	case u.User != nil || u.Path != "" && u.Path != "/" || strings.ContainsAny(text, "?#"):
		return "", errors.New("an origin has no user, path or query, because it stands for all pages of a web server")
	}
	host := u.Hostname()
	if ip, err := netip.ParseAddr(host); err == nil && ip.Is6() {
		host = "[" + ip.String() + "]"
	} else if !webHost.MatchString(host) {
		return "", errors.New("the host of an origin is one name in ASCII, which begins with xn-- if it stands for other letters")
	}
	port, err := strconv.ParseUint(u.Port(), 10, 16)
	switch {
	case u.Port() == "", u.Scheme == "http" && port == 80, u.Scheme == "https" && port == 443:
		return u.Scheme + "://" + host, nil
	case err != nil || port == 0:
		return "", errors.New("the port of an origin is a number from 1 to 65535")
	}
	return u.Scheme + "://" + host + ":" + strconv.FormatUint(port, 10), nil
}
