package cloudoptions

import (
	"fmt"
	"strings"
)

// MaxSecretSize is the size limit of a credentials file in bytes.
const MaxSecretSize = 16 << 10

// AWSKeys are AWS credentials. Only temporary ones have a Token.
type AWSKeys struct{ ID, Secret, Token string }

// ParseAWSKeys parses a file in the format of `aws configure`: the profile "default", or the lines before
// any profile.
func ParseAWSKeys(name, text string) (k AWSKeys, err error) {
	profile := "default"
	for n, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		if line[0] == '[' {
			profile = strings.Trim(line, "[] ")
			continue
		}
		if profile != "default" {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		value = strings.TrimSpace(value)
		switch strings.TrimSpace(key) {
		case "aws_access_key_id":
			k.ID = value
		case "aws_secret_access_key":
			k.Secret = value
		case "aws_session_token":
			k.Token = value
		case "region", "output":
		default:
			if !ok {
				return AWSKeys{}, fmt.Errorf("%s line %d is not NAME = VALUE", name, n+1)
			}
			return AWSKeys{}, fmt.Errorf("%s line %d: only aws_access_key_id, aws_secret_access_key and aws_session_token are supported", name, n+1)
		}
	}
	if k.ID == "" || k.Secret == "" {
		return AWSKeys{}, fmt.Errorf("%s needs lines aws_access_key_id = ... and aws_secret_access_key = ..., in the profile default", name)
	}
	return k, nil
}

// ParseToken parses a file that holds one bearer token.
func ParseToken(name, text string) (string, error) {
	token := strings.TrimSpace(text)
	if token == "" {
		return "", fmt.Errorf("%s is empty", name)
	}
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%s contains more than a token", name)
	}
	return token, nil
}
