package aws

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"net/http"
	"net/url"
	"strings"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"github.com/keepmesh/keepmesh/internal/cloud/outbound"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/util/cloudoptions"
)

const (
	apiVersion = "2016-11-15"
	maxAnswer  = 4 << 20 // enough for the interfaces of all holders with all their addresses
	// clockError is the skew from which AWS's clock is used instead of this machine's. A signature
	// is valid for five minutes.
	clockError = time.Minute
)

// call makes one call of EC2's query API, without retries.
func (p *Provider) call(ctx context.Context, self *identity, action string, form url.Values) ([]byte, error) {
	form.Set("Action", action)
	form.Set("Version", apiVersion)
	p.refetchRole(ctx)
	k, skew := p.signing()
	if k.id == "" || k.until.IsZero() { // the credentials come from a file, or were rejected
		if err := p.login(ctx); err != nil {
			return nil, err
		}
		k, _ = p.signing()
	}
	u, err := url.Parse(self.endpoint)
	if err != nil {
		return nil, &provider.Error{Kind: provider.Misplaced, Call: action, Err: err}
	}
	body := form.Encode()
	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded; charset=utf-8"}}
	if err := sign(ctx, header, u.Host, body, k, self.region, "ec2", time.Now().Add(skew)); err != nil {
		return nil, &provider.Error{Kind: provider.Refused, Call: action, Err: err}
	}
	changes := !strings.HasPrefix(action, "Describe") && !form.Has("DryRun")
	answer, err := p.api.Do(ctx, outbound.Request{Method: http.MethodPost, URL: self.endpoint + "/", Header: header, Body: []byte(body), Changes: changes, Limit: maxAnswer})
	if err != nil {
		e := *provider.As(err, changes)
		e.Call = action
		return nil, &e
	}
	p.learnClock(answer.Header.Get("Date"))
	if answer.Status == http.StatusOK {
		return answer.Body, nil
	}
	reply := refusal(answer.Status, answer.Body, changes, k.secret, k.token)
	reply.Call = action
	if reply.Kind == provider.Denied {
		reply.Right = "ec2:" + action
		p.doubtRole()
	}
	if reply.Kind == provider.Expired {
		p.forget(k)
	}
	return nil, reply
}

// learnClock updates the clock skew from the Date header of a response.
func (p *Provider) learnClock(date string) {
	theirs, err := http.ParseTime(date)
	if err != nil {
		return
	}
	skew := time.Until(theirs)
	if skew.Abs() < clockError {
		skew = 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if (p.skew - skew).Abs() >= clockError {
		p.skew = skew
	}
}

func refusal(status int, body []byte, changes bool, secrets ...string) *provider.Error {
	var reply struct {
		Errors []struct{ Code, Message string } `xml:"Errors>Error"`
	}
	e := &provider.Error{Kind: provider.Refused, IsServerError: status >= 500}
	if err := xml.Unmarshal(body, &reply); err != nil || len(reply.Errors) == 0 {
		// Not an EC2 error, but perhaps the page of a proxy.
		e.Words = "HTTP status " + http.StatusText(status)
		if status >= 500 || status < 400 {
			e.Kind = provider.Unclear(changes)
		}
		if status == http.StatusTooManyRequests {
			e.Kind = provider.Throttled
		}
		return e
	}
	code := reply.Errors[0].Code
	e.Code = code
	// The encoded message is long, and decoding it needs another permission.
	message, _, _ := strings.Cut(reply.Errors[0].Message, " Encoded authorization failure message:")
	e.Words = outbound.Words(message+" ("+code+")", secrets...)
	switch code {
	case "RequestLimitExceeded", "Throttling", "ThrottlingException", "RequestThrottled", "TooManyRequestsException", "BandwidthLimitExceeded":
		e.Kind = provider.Throttled
	case "UnauthorizedOperation", "AccessDenied", "AccessDeniedException", "OptInRequired":
		e.Kind = provider.Denied
	case "AuthFailure", "RequestExpired", "ExpiredToken", "ExpiredTokenException", "InvalidClientTokenId", "MissingAuthenticationToken", "SignatureDoesNotMatch", "UnrecognizedClientException":
		e.Kind, e.Words = provider.Expired, e.Words+"; AWS rejects these credentials, which may have expired"
	case "InvalidNetworkInterfaceID.NotFound", "InvalidNetworkInterfaceId.NotFound", "InvalidSubnetID.NotFound",
		"InvalidRouteTableID.NotFound", "InvalidAllocationID.NotFound", "InvalidAddress.NotFound":
		e.Kind = provider.Misplaced
	default:
		if status >= 500 {
			e.Kind = provider.Unclear(changes)
		}
	}
	return e
}

// sign adds the Signature Version 4 headers for a POST of a form to /. It signs all headers that
// are already set.
func sign(ctx context.Context, header http.Header, host, body string, k keys, region, service string, now time.Time) error {
	// The URL has no scheme, or the signer would omit a default port that the Host header contains.
	request := &http.Request{Method: http.MethodPost, URL: &url.URL{Host: host, Path: "/"}, Header: header}
	credentials := sdk.Credentials{AccessKeyID: k.id, SecretAccessKey: k.secret, SessionToken: k.token}
	sum := sha256.Sum256([]byte(body))
	return v4.NewSigner().SignHTTP(ctx, credentials, request, hex.EncodeToString(sum[:]), service, region, now)
}

// keys are credentials. Those of a role have a token and an expiry.
type keys struct {
	id, secret, token string
	until             time.Time
}

// String hides the secrets from logs and errors.
func (k keys) String() string { return "credentials " + k.id }

func (k keys) GoString() string { return k.String() }

// renewal is how long before their expiry credentials are renewed. AWS provides the next ones five
// minutes ahead.
const renewal = 5 * time.Minute

// login loads or renews the credentials. If renewal fails, those that have not expired stay in use.
func (p *Provider) login(ctx context.Context) error {
	if p.file != "" {
		k, err := readKeys(p.file)
		if err != nil {
			return &provider.Error{Kind: provider.Expired, Words: err.Error(), Err: err}
		}
		p.use(k)
		return nil
	}
	k, skew := p.signing()
	now := time.Now().Add(skew)
	if k.id != "" && now.Add(renewal).Before(k.until) {
		return nil
	}
	fresh, err := p.metadata.role(ctx)
	if err == nil {
		p.use(fresh)
	}
	if k.id == "" || !now.Before(k.until) {
		return err
	}
	return nil
}

func (p *Provider) use(k keys) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = k
}

// forget makes the next login fetch new credentials, because these were rejected.
func (p *Provider) forget(refused keys) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.keys.id == refused.id {
		p.keys.until = time.Time{}
	}
}

// readKeys reads a file in the format of `aws configure`.
func readKeys(name string) (k keys, err error) {
	text, err := outbound.Secret(name)
	if err != nil {
		return k, err
	}
	parsed, err := cloudoptions.ParseAWSKeys(name, text)
	return keys{id: parsed.ID, secret: parsed.Secret, token: parsed.Token}, err
}
