// SPDX-License-Identifier: Apache-2.0

package options

import (
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/millrace/millrace/internal/encoding/charset"
)

var reference = regexp.MustCompile(`\$\{(env|file):([^}]+)\}`)

// maxSecretBytes limits the size of a secrets file.
const maxSecretBytes = 1 << 20

// Resolve returns a copy of config in which references to secrets are replaced by the secrets. It also returns the list
// of those secrets. The syntax is that of Kafka's config providers: ${env:NAME}, ${file:path:key} for a line key=value,
// and ${file:path} for a whole file.
func Resolve(config map[string]string) (resolved map[string]string, secrets []string, problems Problems) {
	resolved = make(map[string]string, len(config))
	for key, text := range config {
		resolved[key] = reference.ReplaceAllStringFunc(text, func(ref string) string {
			parts := reference.FindStringSubmatch(ref)
			secret, err := lookUp(parts[1], parts[2])
			problems.Add(key, err)
			secrets = append(secrets, secret)
			return secret
		})
	}
	return resolved, secrets, problems
}

func lookUp(provider, name string) (string, error) {
	if provider == "env" {
		if text, ok := os.LookupEnv(name); ok {
			return text, nil
		}
		return "", fmt.Errorf("the environment has no variable %s", name)
	}
	path, key := name, ""
	if i := strings.LastIndexByte(name, ':'); i > 0 && !strings.ContainsAny(name[i:], `/\`) {
		path, key = name[:i], name[i+1:]
	}
	if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > maxSecretBytes) {
		return "", fmt.Errorf("%s is not a regular file of at most 1 MiB", path)
	}
	content, err := os.ReadFile(path)
	text := charset.Decode(string(content))
	if err != nil || key == "" {
		return strings.TrimRight(text, "\r\n"), err
	}
	for line := range strings.Lines(text) {
		if left, right, ok := strings.Cut(line, "="); ok && strings.TrimSpace(left) == key {
			return strings.TrimSpace(right), nil
		}
	}
	return "", fmt.Errorf("%s has no line %s=", path, key)
}

// Hide returns err with the secrets masked in its message. Secrets under 4 bytes are not masked, because they would
// match other text by chance.
func Hide(err error, secrets []string) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	for _, secret := range secrets {
		if len(secret) >= 4 {
			text = strings.ReplaceAll(text, secret, "[hidden]")
		}
	}
	return &hidden{text, err}
}

type hidden struct {
	text  string
	cause error
}

func (h *hidden) Error() string { return h.text }
func (h *hidden) Unwrap() error { return h.cause }
