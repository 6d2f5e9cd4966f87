package cloud

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Metadata returns the metadata service of the instance with the given interface. It supports only
// IMDSv2, in which each request needs a session token from a PUT.
func (e *EC2) Metadata(id string) http.Handler {
	at := slices.IndexFunc(e.interfaces, func(i Interface) bool { return i.ID == id })
	if at < 0 {
		panic("no interface " + id) // a bug in the test
	}
	var mu sync.Mutex
	sessions := map[string]time.Time{}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		e.serve(w, r, "metadata", func(f Fault) (int, string) { return f.Status, f.Message }, func() (int, string) {
			mu.Lock()
			defer mu.Unlock()
			if r.URL.Path == "/latest/api/token" {
				seconds, err := strconv.Atoi(r.Header.Get("X-Aws-Ec2-Metadata-Token-Ttl-Seconds"))
				if r.Method != http.MethodPut || err != nil || seconds < 1 || seconds > 21600 || r.Header.Get("X-Forwarded-For") != "" {
					return http.StatusBadRequest, ""
				}
				token := rand.Text()
				sessions[token] = time.Now().Add(time.Duration(seconds) * time.Second)
				w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", strconv.Itoa(seconds))
				return http.StatusOK, token
			}
			if time.Now().After(sessions[r.Header.Get("X-Aws-Ec2-Metadata-Token")]) {
				return http.StatusUnauthorized, ""
			}
			text, ok := e.metadata(e.interfaces[at])[strings.TrimPrefix(r.URL.Path, "/latest/meta-data/")]
			if !ok || r.Method != http.MethodGet {
				return http.StatusNotFound, ""
			}
			return http.StatusOK, text
		})
	})
}

// metadata returns all of the service's entries, with e.mu held.
func (e *EC2) metadata(i Interface) map[string]string {
	var v4, v6 []string
	for _, a := range e.addresses(i.ID, e.delivered) {
		if a.Is4() {
			v4 = append(v4, a.String())
		} else {
			v6 = append(v6, a.String())
		}
	}
	dir := "network/interfaces/macs/" + i.MAC + "/"
	known := map[string]string{
		"placement/region":             e.Region,
		"services/domain":              "amazonaws.com",
		"network/interfaces/macs/":     i.MAC + "/",
		dir + "interface-id":           i.ID,
		dir + "subnet-id":              i.Subnet,
		dir + "local-ipv4s":            strings.Join(v4, "\n"),
		dir + "subnet-ipv4-cidr-block": i.V4.String(),
	}
	if len(v6) > 0 {
		known[dir+"ipv6s"] = strings.Join(v6, "\n")
	}
	if i.V6 != (netip.Prefix{}) {
		known[dir+"subnet-ipv6-cidr-blocks"] = i.V6.String()
	}
	if e.Role == "" {
		return known
	}
	credentials, err := json.Marshal(map[string]string{
		"Code": "Success", "Type": "AWS-HMAC", "LastUpdated": time.Now().UTC().Format(time.RFC3339),
		"AccessKeyId": e.keys.id, "SecretAccessKey": e.keys.secret, "Token": e.keys.token,
		"Expiration": e.keys.until.UTC().Format(time.RFC3339),
	})
	if err != nil {
		panic(fmt.Sprint("strings become JSON: ", err))
	}
	known["iam/security-credentials/"] = e.Role
	known["iam/security-credentials/"+e.Role] = string(credentials)
	return known
}

type keys struct {
	id, secret, token string
	until             time.Time
}

func (k *keys) renew(lasts time.Duration) {
	// Like real credentials, these contain the base64 characters that a URL must escape.
	*k = keys{"ASIA" + rand.Text()[:16], rand.Text() + "/+" + rand.Text(), "IQoJ" + rand.Text() + "/+=" + strings.Repeat(rand.Text(), 30), time.Now().Add(lasts)}
}

const skew = 5 * time.Minute // by how much the clocks of client and server may differ

// verify checks a request's Signature Version 4, using the scope and headers that it declares.
func (k *keys) verify(r *http.Request, body, region, service string) error {
	const scheme = "AWS4-HMAC-SHA256"
	said, ok := strings.CutPrefix(r.Header.Get("Authorization"), scheme+" ")
	if !ok {
		return &ec2Error{http.StatusUnauthorized, "MissingAuthenticationToken", "Request is missing Authentication Token"}
	}
	part := map[string]string{}
	for field := range strings.SplitSeq(said, ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(field), "=")
		part[name] = value
	}
	id, scope, _ := strings.Cut(part["Credential"], "/")
	date := r.Header.Get("X-Amz-Date")
	at, err := time.Parse("20060102T150405Z", date)
	signed := strings.Split(part["SignedHeaders"], ";")
	switch {
	case err != nil || scope != date[:8]+"/"+region+"/"+service+"/aws4_request":
		return &ec2Error{http.StatusUnauthorized, "AuthFailure", "Credential should be scoped to a valid region, not '" + scope + "'."}
	case time.Since(at).Abs() > skew:
		return refuse("RequestExpired", "Request has expired.")
	case id != k.id || r.Header.Get("X-Amz-Security-Token") != k.token:
		return &ec2Error{http.StatusUnauthorized, "AuthFailure", "AWS was not able to validate the provided access credentials"}
	case time.Now().After(k.until):
		return refuse("RequestExpired", "Request has expired.")
	case !slices.Contains(signed, "host") || !slices.IsSorted(signed):
		return refuse("IncompleteSignature", "The header host has to be signed.")
	}
	canonical := []string{r.Method, r.URL.EscapedPath(), strings.ReplaceAll(r.URL.Query().Encode(), "+", "%20")}
	for _, name := range signed {
		value := strings.Join(r.Header.Values(name), ",")
		if name == "host" {
			value = r.Host
		}
		canonical = append(canonical, name+":"+strings.Join(strings.Fields(value), " "))
	}
	hash := sha256.Sum256([]byte(body))
	canonical = append(canonical, "", part["SignedHeaders"], hex.EncodeToString(hash[:]))
	hash = sha256.Sum256([]byte(strings.Join(canonical, "\n")))
	key := []byte("AWS4" + k.secret)
	for step := range strings.SplitSeq(scope, "/") {
		key = mac(key, step)
	}
	want := hex.EncodeToString(mac(key, strings.Join([]string{scheme, date, scope, hex.EncodeToString(hash[:])}, "\n")))
	if part["Signature"] != want {
		// AWS returns the canonical request, which includes the session token.
		return &ec2Error{http.StatusForbidden, "SignatureDoesNotMatch", "The request signature we calculated does not match the signature you provided. The Canonical String for this request should have been '" + strings.Join(canonical, "\n") + "'"}
	}
	return nil
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}
