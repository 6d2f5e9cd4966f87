// Package account looks up users and groups by name, as getpwnam and getgrnam do.
//
// A static binary cannot load NSS modules, so package os/user sees only /etc/passwd and /etc/group.
// Other names, such as those of SSSD, LDAP and systemd, are looked up with getent(1).
package account

import (
	"errors"
	"fmt"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

var (
	// ErrNotFound means that no database has the name.
	ErrNotFound = errors.New("does not exist")
	// ErrUnavailable means that the directory has not replied in time, so the name may exist. The
	// lookup continues in the background. The error matches fsguard.ErrHung too, because callers
	// retry both in the same way.
	ErrUnavailable error = unavailableError{}
)

// Account is the identity that a program runs under.
type Account struct {
	Name     string
	UID, GID uint32
	Home     string // empty if the user has none
}

// Lookup returns the account of a user. A group that is not empty replaces the user's primary group.
// A number is a name like any other, and not an ID.
func Lookup(name, group string) (Account, error) {
	found, err := lookupUser(name)
	if err != nil {
		return Account{}, fmt.Errorf("user %q %w", name, err)
	}
	if group == "" {
		return found, nil
	}
	found.GID, err = lookupGroup(group)
	if err != nil {
		return Account{}, fmt.Errorf("group %q %w", group, err)
	}
	return found, nil
}

func lookupUser(name string) (Account, error) {
	u, err := user.Lookup(name)
	if err != nil {
		const fields = 7 // see passwd(5)
		entry, err := directoryEntry("passwd", name, fields)
		if err != nil {
			return Account{}, err
		}
		u = &user.User{Uid: entry[2], Gid: entry[3], HomeDir: entry[5]}
	}
	uid, err := parseID(u.Uid)
	if err != nil {
		return Account{}, err
	}
	gid, err := parseID(u.Gid)
	return Account{Name: name, UID: uid, GID: gid, Home: u.HomeDir}, err
}

func lookupGroup(name string) (uint32, error) {
	if g, err := user.LookupGroup(name); err == nil {
		return parseID(g.Gid)
	}
	const fields = 3 // see group(5); the members are optional
	entry, err := directoryEntry("group", name, fields)
	if err != nil {
		return 0, err
	}
	return parseID(entry[2])
}

// directoryEntry returns at least the given number of fields of a name's entry.
func directoryEntry(database, name string, fields int) ([]string, error) {
	line, err := system.query(query{database, name})
	if err != nil {
		return nil, err
	}
	entry := strings.Split(line, ":")
	matchedAnID := strings.Trim(name, "+-0123456789 \t") == "" && entry[0] != name
	if len(entry) < fields || matchedAnID {
		return nil, ErrNotFound
	}
	return entry, nil
}

// Groups returns all groups of a user, beginning with the primary one.
func Groups(name string) ([]uint32, error) {
	own, err := Lookup(name, "")
	if err != nil {
		return nil, err
	}
	local := user.User{Username: name, Gid: strconv.FormatUint(uint64(own.GID), 10)}
	ids, err := local.GroupIds()
	if err != nil {
		return nil, fmt.Errorf("listing the groups of user %q: %w", name, err)
	}
	line, err := system.query(query{"initgroups", name})
	if err != nil {
		return nil, fmt.Errorf("the groups of user %q %w", name, err)
	}
	ids = append(ids, strings.Fields(strings.TrimPrefix(line, name))...)
	groups := []uint32{own.GID}
	for _, text := range ids {
		id, err := parseID(text)
		if err != nil {
			return nil, fmt.Errorf("a group of user %q %w", name, err)
		}
		if !slices.Contains(groups, id) {
			groups = append(groups, id)
		}
	}
	return groups, nil
}

func parseID(text string) (uint32, error) {
	const unchanged = 1<<32 - 1 // with this ID, setresuid would keep root's
	id, err := strconv.ParseUint(text, 10, 32)
	if err != nil || id == unchanged {
		return 0, fmt.Errorf("has the invalid ID %q", text)
	}
	return uint32(id), nil
}
