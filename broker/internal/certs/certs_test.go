// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/millrace/millrace/internal/testkit/securetest"
)

var quiet = slog.New(slog.DiscardHandler)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func write(t *testing.T, name, text string) string {
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestFormatsOfKeyStores(t *testing.T) {
	ca := securetest.NewCA(t)
	c := ca.Issue(t, "broker")
	cert, key := must(read(c.CertFile)), must(read(c.KeyFile))
	p12 := string(must(pkcs12.Modern.Encode(c.TLS.PrivateKey, c.TLS.Leaf, nil, "hush")))
	locked := string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: must(pkcs8.MarshalPrivateKey(c.TLS.PrivateKey, []byte("hush"), nil))}))
	for name, tt := range map[string]struct{ text, password, want string }{
		"the authority first":       {must(read(ca.File)) + cert + key, "", "<nil>"},
		"BOM and CRLF":              {"\ufeff" + strings.ReplaceAll(cert+key, "\n", "\r\n\r\n"), "", "<nil>"},
		"UTF-16":                    {"\xff\xfe" + strings.Join(strings.Split(cert+key, ""), "\x00"), "", "<nil>"},
		"one line":                  {strings.ReplaceAll(cert+key, "\n", " "), "", "<nil>"},
		"encrypted":                 {cert + locked, "hush", "<nil>"},
		"encrypted, wrong password": {cert + locked, "x", "password"},
		"PKCS12":                    {p12, "hush", "<nil>"},
		"PKCS12, wrong password":    {p12, "x", "password"},
		"JKS":                       {"\xfe\xed\xfe\xed\x00", "", "keytool"},
		"empty":                     {"", "", "is empty"},
		"no key":                    {cert, "", "PRIVATE KEY"},
		"half a chain":              {key + cert + cert[:100], "", "truncated"},
		"another's key":             {must(read(ca.File)) + key, "", "belongs to no certificate"},
	} {
		file := write(t, c.StoreFile, tt.text)
		if _, err := Open(Config{Cert: file, Password: tt.password, ClientCA: file, ClientCAPassword: tt.password}, quiet); !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: %v, want %s", name, err, tt.want)
		}
	}
}

func TestOnlyWholeFilesAreReloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, nextCA := securetest.NewCA(t), securetest.NewCA(t)
		old, next := ca.Issue(t, "old"), ca.Issue(t, "next")
		s := must(Open(Config{Cert: old.CertFile, Key: old.KeyFile, ClientCA: ca.File}, quiet))
		go s.Run(t.Context())
		for i, step := range []struct {
			file, text, want string
			ca               *securetest.CA
		}{
			{old.CertFile, must(read(next.CertFile)), "old", ca},
			{old.KeyFile, must(read(next.KeyFile))[:80], "old", ca},
			{old.KeyFile, must(read(next.KeyFile)), "next", ca},
			{ca.File, "", "next", ca},
			{ca.File, must(read(nextCA.File)), "next", nextCA},
		} {
			write(t, step.file, step.text)
			time.Sleep(2 * time.Second)
			synctest.Wait()
			if got := s.TLS().Certificates[0].Leaf.Subject.CommonName; got != step.want || !s.TLS().ClientCAs.Equal(step.ca.Pool) {
				t.Errorf("step %d: certificate %s, want %s, or the wrong authority", i, got, step.want)
			}
		}
	})
}

// The names are those that X500Principal.getName of Java 17 returns, except that it garbles a BMPString.
func TestSubjectsAreWrittenAsInJava(t *testing.T) {
	attr := func(value any, id ...int) pkix.RelativeDistinguishedNameSET {
		return pkix.RelativeDistinguishedNameSET{{Type: id, Value: value}}
	}
	cn := func(value any) pkix.RelativeDistinguishedNameSET { return attr(value, 2, 5, 4, 3) }
	for want, subject := range map[string]pkix.RDNSequence{
		"DC=test,C=DE,CN=shop":                             {cn("shop"), attr("DE", 2, 5, 4, 6), attr("test", 0, 9, 2342, 19200300, 100, 1, 25)},
		"CN=a+OU=b":                                        {append(cn("a"), attr("b", 2, 5, 4, 11)...)},
		`CN=\ \ a\,OU\=b \#\+\"\\\;\<\>\00\ `:              {cn("  a,OU=b #+\"\\;<>\x00 ")},
		"CN=\u00e4,CN=\u00f6":                              {cn(asn1.RawValue{Tag: asn1.TagBMPString, Bytes: []byte{0, 0xf6}}), cn("\u00e4")},
		"2.5.4.5=#130137,1.2.840.113549.1.9.1=#0c03614062": {attr("a@b", 1, 2, 840, 113549, 1, 9, 1), attr("7", 2, 5, 4, 5)},
	} {
		if got, err := DistinguishedName(must(asn1.Marshal(subject))); got != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

func TestRulesMapSubjectsToUsers(t *testing.T) {
	const dn = "CN=Shop,OU=a/b"
	for text, want := range map[string]string{
		``:                         dn,
		`RULE:CN=Shop/x/, DEFAULT`: dn,
		`RULE:^CN=(.*?),OU=(.*?)$/$1_at_$2/L,DEFAULT`:       "shop_at_a/b",
		`RULE:x/y/,RULE:CN=(\w{1,9}),OU=a\/b/$1\/$12$4\$/U`: "SHOP/SHOP2$4$",
		`RULE:CN=(?<name>\w+).*/${name}/`:                   "Shop",
		`RULE:x/y/`:                                         "",
		`RULE:.*//,DEFAULT`:                                 "",
	} {
		if got, err := must(ParseRules(text)).User(dn); got != want || (err != nil) != (want == "") {
			t.Errorf("%s gives %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"default", "RULE:a/b", "RULE:a/b/X", "RULE:a)|(b/c/", "RULE:(?=a)/b/"} {
		if _, err := ParseRules(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func FuzzParsers(f *testing.F) {
	f.Add(`RULE:(.*)/$1\$/L,DEFAULT`)
	f.Add("-----BEGIN A-----AA==-----END A-----")
	f.Add(string(must(asn1.Marshal(pkix.Name{CommonName: "a"}.ToRDNSequence()))))
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = parsePEM(text, "A")
		_, _ = DistinguishedName([]byte(text))
		rules, _ := ParseRules(text)
		if user, err := rules.User("CN=a"); err == nil && user == "" {
			t.Error("a user without a name")
		}
	})
}
