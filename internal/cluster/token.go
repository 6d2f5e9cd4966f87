package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh/link"
)

const (
	tokenPrefix   = "km1."
	inviteIDBytes = 6
)

// token is the text that `keepmesh cluster invite` prints. It carries the secret of an invitation,
// member addresses, and the fingerprint of the cluster's CA, so that the secret is never sent to
// anyone else.
type token struct {
	Addrs  []string `json:"a"`
	Pin    []byte   `json:"p"`
	ID     string   `json:"i"`
	Secret []byte   `json:"s"`
}

func (t *token) String() string {
	text, _ := json.Marshal(t) // strings and bytes cannot fail
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(text)
}

// tokenInText matches what follows the prefix of a token, with the line breaks and quote marks that a
// terminal, a shell or a mail program inserts. It may include some words after the token.
var tokenInText = regexp.MustCompile(`^[\w\s\\>|-]+`)

// FindToken returns the first token in pasted text, where it may be quoted or wrapped. If there is none, it
// returns the text.
func FindToken(text string) (found string, ok bool) {
	for _, rest := range strings.Split(text, tokenPrefix)[1:] {
		pieces := strings.FieldsFunc(tokenInText.FindString(rest), func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`\>|`, r) })
		decoded, _ := base64.RawURLEncoding.DecodeString(strings.Join(pieces, "")) // the words after the token need not decode
		var body json.RawMessage
		if json.NewDecoder(bytes.NewReader(decoded)).Decode(&body) == nil && body[0] == '{' {
			return tokenPrefix + base64.RawURLEncoding.EncodeToString(body), true
		}
	}
	return text, false
}

func parseToken(text string) (*token, error) {
	text, _ = FindToken(text)
	raw, marked := strings.CutPrefix(text, tokenPrefix)
	body, err := base64.RawURLEncoding.DecodeString(raw)
	t := new(token)
	if !marked || err != nil || json.Unmarshal(body, t) != nil || len(t.Addrs) == 0 || len(t.Secret) == 0 {
		return nil, errors.New("this is not an invitation; copy the whole line that `keepmesh cluster invite` prints on a member")
	}
	return t, nil
}

// port returns the cluster port of the member that issued the token.
func (t *token) port() uint16 {
	at, _ := netip.ParseAddrPort(t.Addrs[0]) // redeem reports a damaged address
	return cmp.Or(at.Port(), link.DefaultPort)
}

// PortOfToken returns the cluster port that a host uses if it joins with this token.
func PortOfToken(text string) (port uint16, isDefault bool) {
	t, err := parseToken(text)
	if err != nil {
		return link.DefaultPort, true
	}
	return t.port(), t.port() == link.DefaultPort
}

// redeem asks the cluster to admit this host. It also returns the address of the member that
// replied. It fails with a lossError if one of the addresses in the request would be lost.
func (t *token) redeem(ctx context.Context, request joinRequest) (w joinResponse, member string, err error) {
	request.ID, request.Secret = t.ID, t.Secret
	request.HostProof = t.hostProof()
	var errs []error
	for _, member = range t.Addrs {
		ctx, cancel := context.WithTimeout(ctx, redeemTimeout)
		err = link.Ask(ctx, member, t.Pin, request, &w)
		cancel()
		if err == nil && w.refusal() != nil {
			return w, member, w.refusal()
		}
		if err == nil {
			return w, member, w.check()
		}
		if errors.Is(err, link.ErrNotInvited) {
			return w, member, err
		}
		errs = append(errs, err)
	}
	if at := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, link.ErrOtherKey) }); at >= 0 {
		return w, "", fmt.Errorf("this invitation is not valid at %s, because a key rotation has revoked it or that host is in another cluster; create another with `keepmesh cluster invite` on a member", t.Addrs[at])
	}
	return w, "", fmt.Errorf("%w; check that TCP port %d is open between the hosts, then run the same command again. "+
		"If the inviting node has chosen the wrong address, %s", errors.Join(errs...), t.port(), rebindAdvice)
}

// rebindAdvice says how to correct the address of the inviting node.
const rebindAdvice = "change `bind` and `join` in its mesh.conf, reload it and create another invitation"

// hostProof returns a value by which the cluster recognises this host when it retries. It changes
// at a reboot.
func (t *token) hostProof() []byte {
	hash := sha256.Sum256(append([]byte(clock.Now().Boot), t.Secret...))
	return hash[:]
}

// redeemTimeout bounds the request to one member, which has to write to the store.
const redeemTimeout = 15 * time.Second

// joinRequest is sent by a host that wants to join.
type joinRequest struct {
	ID        string `json:"id"`
	Secret    []byte `json:"secret"`
	Name      string `json:"name"`
	Replaces  string `json:"replaces,omitempty"`
	HostProof []byte `json:"try,omitempty"` // the same each time this host asks
	// Addresses are the host's virtual addresses, if it joins only on condition that none is lost.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// Guest describes the host, if it joins only on condition that it suits a default fence.
	Guest    *fencedefault.Guest `json:"guest,omitempty"`
	Callback *callback           `json:"callback,omitempty"`
}

func parseJoinRequest(text []byte) (*joinRequest, error) {
	n := new(joinRequest)
	if err := json.Unmarshal(text, n); err != nil {
		return nil, errors.New("cannot read the request; run the same release on every node")
	}
	if _, err := hex.DecodeString(n.ID); err != nil || len(n.ID) != 2*inviteIDBytes {
		return nil, errUnknownInvitation
	}
	return n, checkNames(n.Name)
}

// joinResponse has everything a host needs to become a member.
type joinResponse struct {
	Cluster  string   `json:"cluster"`
	Keys     [][]byte `json:"keys"`
	Port     int      `json:"port"`
	Seeds    []string `json:"seeds"`
	Role     string   `json:"role"`
	Policy   string   `json:"policy"`
	OnLoss   string   `json:"on_loss"`
	Operator bool     `json:"operator"` // the certificates come from the operator's CA
	// IsPolicyNamed is set with Policy. A host with capability 16 ignores the policy availability without it.
	IsPolicyNamed bool `json:"policy_named,omitempty"`
	// Size is the cluster's bootstrap_expect. It is 0 if no node has one.
	Size int `json:"size,omitempty"`
	// Lost lists those of joinRequest.Addresses that would be lost. If there are any, the host is not
	// admitted and the other fields are empty.
	Lost []netip.Addr `json:"lost,omitempty"`
	// Obstacle says why joinRequest.Guest does not suit the fence. It has the same effect.
	Obstacle string `json:"obstacle,omitempty"`
}

// refusalFor returns the response for an error that names unmet conditions of the request.
func refusalFor(err error) (w joinResponse, isRefused bool) {
	lost, isLoss := errors.AsType[lossError](err)
	obstacle, isUnsuited := errors.AsType[ObstacleError](err)
	return joinResponse{Lost: lost, Obstacle: string(obstacle)}, isLoss || isUnsuited
}

// refusal returns the conditions of the request that the cluster cannot meet, or nil.
func (w *joinResponse) refusal() error {
	var errs []error
	if w.Obstacle != "" {
		errs = append(errs, ObstacleError(w.Obstacle))
	}
	if len(w.Lost) > 0 {
		errs = append(errs, lossError(w.Lost))
	}
	return errors.Join(errs...)
}

// maxSize is the largest bootstrap_expect that mesh.conf accepts.
const maxSize = 99

// check rejects a response from which no valid mesh.conf and key file can be written.
func (w *joinResponse) check() error {
	badKey := func(key []byte) bool {
		_, err := link.ParseKey(base64.StdEncoding.EncodeToString(key))
		return err != nil
	}
	badSeed := func(seed string) bool {
		at, err := netip.ParseAddrPort(seed)
		return err != nil || at.Port() == 0 || at.Addr().Zone() != "" && !config.IsMeshName(at.Addr().Zone())
	}
	fencing := w.Policy == "" ||
		slices.Contains([]string{config.PolicyAvailability, config.PolicyQuorum}, w.Policy) && slices.Contains([]string{"release", "hold"}, w.OnLoss)
	if checkNames(w.Cluster) != nil || link.CheckCluster(w.Cluster) != nil || !isRole(w.Role) || !fencing || w.Port < 1 || w.Port > 65534 ||
		w.Size < 0 || w.Size > maxSize ||
		len(w.Keys) == 0 || slices.ContainsFunc(w.Keys, badKey) || len(w.Seeds) == 0 || slices.ContainsFunc(w.Seeds, badSeed) {
		return errors.New("cannot use the cluster's reply; run the same release on every node")
	}
	return nil
}
