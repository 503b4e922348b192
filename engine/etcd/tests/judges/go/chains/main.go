// Command chains generates certificate chains, and prints each as a line of JSON together with the
// verdicts of crypto/x509. A chain has a leaf, an intermediate and a root. Every variation is tried
// at every position, alone and together with every variation at another position.
package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/json"
	"maps"
	"math/big"
	"net"
	"net/url"
	"os"
	"slices"
	"time"
)

const host = "node.example.org"

type certificate = x509.Certificate
type variation func(*certificate)

var positions = []string{"leaf", "intermediate", "root"}

var variations = map[string]variation{
	"expired":              func(c *certificate) { c.NotAfter = time.Now().Add(-time.Hour) },
	"not valid yet":        func(c *certificate) { c.NotBefore = time.Now().Add(time.Hour) },
	"CA":                   func(c *certificate) { c.IsCA = true },
	"no CA":                func(c *certificate) { c.IsCA = false },
	"no basic constraints": func(c *certificate) { c.BasicConstraintsValid = false },
	"path length 0":        func(c *certificate) { c.IsCA, c.MaxPathLenZero = true, true },
	"path length 1":        func(c *certificate) { c.IsCA, c.MaxPathLen = true, 1 },
	"signs data":           func(c *certificate) { c.KeyUsage = x509.KeyUsageDigitalSignature },
	"signs certificates":   func(c *certificate) { c.KeyUsage = x509.KeyUsageCertSign },
	"usage any":            usage(x509.ExtKeyUsageAny),
	"usage client":         usage(x509.ExtKeyUsageClientAuth),
	"usage server":         usage(x509.ExtKeyUsageServerAuth),
	"usage code":           usage(x509.ExtKeyUsageCodeSigning),
	"SHA-1":                func(c *certificate) { c.SignatureAlgorithm = x509.ECDSAWithSHA1 },
	"SHA-384":              func(c *certificate) { c.SignatureAlgorithm = x509.ECDSAWithSHA384 },
	"other host":           func(c *certificate) { c.DNSNames = []string{"node.example.com"} },
	"wildcard":             func(c *certificate) { c.DNSNames = []string{"*.example.org"} },
	"only a common name":   func(c *certificate) { c.DNSNames, c.Subject.CommonName = nil, host },
	"address":              func(c *certificate) { c.IPAddresses = []net.IP{net.IPv4(10, 0, 0, 1)} },
	"email":                func(c *certificate) { c.EmailAddresses = []string{"a@example.org"} },
	"URI":                  uri("spiffe://example.org/app"),
	"URI in a subdomain":   uri("spiffe://user@A.Example.org:1/app"),
	"URI elsewhere":        uri("spiffe://badexample.org/example.org"),
	"URI without a host":   uri("urn:example.org"),
	"URI with an address":  uri("spiffe://10.0.0.1/app"),
	"permits hosts":        func(c *certificate) { c.PermittedDNSDomains = []string{"example.org"} },
	"excludes the host":    func(c *certificate) { c.ExcludedDNSDomains = []string{host} },
	"permits addresses":    func(c *certificate) { c.PermittedIPRanges = network("10.0.0.0/8") },
	"excludes addresses":   func(c *certificate) { c.ExcludedIPRanges = network("10.0.0.0/8") },
	"permits emails":       func(c *certificate) { c.PermittedEmailAddresses = []string{"example.org"} },
	"permits URIs":         func(c *certificate) { c.PermittedURIDomains = []string{"example.org"} },
	"permits deeper URIs":  func(c *certificate) { c.PermittedURIDomains = []string{".example.org"} },
	"excludes URIs":        func(c *certificate) { c.ExcludedURIDomains = []string{"example.org"} },
	"critical policy":      extension(true, []byte{0x30, 7, 0x30, 5, 6, 3, 42, 3, 4}, 2, 5, 29, 32),
	"requires a policy":    extension(false, []byte{0x30, 3, 0x80, 1, 0}, 2, 5, 29, 36),
	"inhibits any policy":  extension(true, []byte{2, 1, 0}, 2, 5, 29, 54),
	"critical issuer name": extension(true, []byte{0x30, 3, 0x82, 1, 'a'}, 2, 5, 29, 18),
	"critical OID as name": extension(true, []byte{0x30, 5, 0x88, 3, 42, 3, 4}, 2, 5, 29, 17),
	"unknown":              extension(false, []byte{5, 0}, 1, 2, 3, 4),
	"critical unknown":     extension(true, []byte{5, 0}, 1, 2, 3, 4),
}

func usage(kind x509.ExtKeyUsage) variation {
	return func(c *certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{kind} }
}

func uri(text string) variation {
	return func(c *certificate) { c.URIs = []*url.URL{must(url.Parse(text))} }
}

func extension(critical bool, value []byte, id ...int) variation {
	return func(c *certificate) {
		c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier(id), Critical: critical, Value: value}}
	}
}

func network(text string) []*net.IPNet {
	_, parsed, err := net.ParseCIDR(text)
	return []*net.IPNet{must(parsed, err)}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type result struct {
	Variations     []string
	Chain          [3][]byte
	Client, Server bool
}

// judge builds the chain that has the named variation at each position, and verifies it.
func judge(names [3]string) result {
	judged := result{Variations: []string{}}
	var parsed [3]*certificate
	var issuer *certificate
	var issuerKey *ecdsa.PrivateKey
	for index, position := range slices.Backward(positions) {
		template := &certificate{
			SerialNumber:          big.NewInt(int64(index + 1)),
			Subject:               pkix.Name{Organization: []string{position}},
			NotBefore:             time.Now().Add(-24 * time.Hour),
			NotAfter:              time.Now().Add(24 * time.Hour),
			BasicConstraintsValid: true,
			IsCA:                  index > 0,
		}
		if index == 0 {
			template.DNSNames = []string{host}
		}
		if vary := variations[names[index]]; vary != nil {
			vary(template)
			judged.Variations = append(judged.Variations, position+": "+names[index])
		}
		key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
		if issuer == nil {
			issuer, issuerKey = template, key
		}
		judged.Chain[index] = must(x509.CreateCertificate(rand.Reader, template, issuer, key.Public(), issuerKey))
		parsed[index] = must(x509.ParseCertificate(judged.Chain[index]))
		issuer, issuerKey = parsed[index], key
	}
	options := x509.VerifyOptions{Intermediates: x509.NewCertPool(), Roots: x509.NewCertPool()}
	options.Intermediates.AddCert(parsed[1])
	options.Roots.AddCert(parsed[2])
	accepts := func(kind x509.ExtKeyUsage, name string) bool {
		options.KeyUsages, options.DNSName = []x509.ExtKeyUsage{kind}, name
		_, err := parsed[0].Verify(options)
		return err == nil
	}
	judged.Client = accepts(x509.ExtKeyUsageClientAuth, "")
	judged.Server = accepts(x509.ExtKeyUsageServerAuth, host)
	return judged
}

func main() {
	names := append(slices.Sorted(maps.Keys(variations)), "")
	output := json.NewEncoder(os.Stdout)
	for _, one := range names {
		for _, other := range names {
			for _, chain := range [][3]string{{one, other, ""}, {one, "", other}, {"", one, other}} {
				if err := output.Encode(judge(chain)); err != nil {
					panic(err)
				}
			}
		}
	}
}
