package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Issuer is a source of temporary keys.
type Issuer struct {
	Kind      string `json:"kind"`
	Endpoint  string `json:"endpoint,omitempty"` // "": the usual one
	TokenFile string `json:"token_file,omitempty"`
	Role      string `json:"role,omitempty"`
}

// The kinds of issuers.
const (
	webIdentity  = "web identity"
	instanceRole = "instance role"
	process      = "credential_process"
)

// provider returns the source of the keys for each request. The client calls it under a lock. The endpoint has to be valid.
func (c Credentials) provider() credentials.Provider {
	p := &issuedKeys{c: c}
	switch c.Issuer.Kind {
	case webIdentity:
		p.Provider = &credentials.STSWebIdentity{STSEndpoint: c.tokenService(), RoleARN: c.Issuer.Role,
			GetWebIDTokenExpiry: func() (*credentials.WebIdentityToken, error) {
				token, err := os.ReadFile(c.Issuer.TokenFile)
				return &credentials.WebIdentityToken{Token: strings.TrimSpace(string(token))}, err
			}}
	case instanceRole: // no proxy can answer for this machine
		p.Provider = &credentials.IAM{Endpoint: strings.TrimSuffix(c.Issuer.Endpoint, "/"), Client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	case process:
		p.Provider = &credentials.FileAWSCredentials{Filename: c.Origin.File, Profile: c.Origin.Profile}
	default:
		return &fileKeys{c: c}
	}
	return p
}

// tokenService returns the URL that exchanges a web identity for keys. Only Amazon has it on another host than the buckets.
func (c Credentials) tokenService() string {
	if u, _ := c.server(); !strings.HasSuffix(u.Hostname(), ".amazonaws.com") {
		return cmp.Or(c.Issuer.Endpoint, u.String())
	} else if c.Region != "" {
		return cmp.Or(c.Issuer.Endpoint, "https://sts."+c.Region+".amazonaws.com")
	}
	return cmp.Or(c.Issuer.Endpoint, credentials.DefaultSTSRoleEndpoint)
}

// trusted reports whether the file exists, and belongs to its first owner or to root.
func (o Origin) trusted() bool {
	info, err := os.Stat(o.File)
	return err == nil && info.Mode().IsRegular() && (ownerOf(info) == o.Owner || ownerOf(info) == 0)
}

// fileKeys provides given keys, and reads their file again for each request. That costs far less than the request.
type fileKeys struct{ c Credentials }

func (p *fileKeys) IsExpired() bool { return p.c.Origin.File != "" }

func (p *fileKeys) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }

func (p *fileKeys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	p.c = p.c.Renewed()
	return credentials.Value{AccessKeyID: p.c.ID, SecretAccessKey: p.c.Secret, SessionToken: p.c.Token, SignerType: credentials.SignatureV4}, nil
}

// issuedKeys adds a time limit, and errors without secrets, to a provider of minio-go.
type issuedKeys struct {
	credentials.Provider
	c       Credentials
	pending chan issued // of the retrieval that runs; nil: none does
	last    issued
}

type issued struct {
	credentials.Value
	err error
	at  time.Time
}

// keysError is an error of a provider whose text can be published.
type keysError struct{ error }

func (p *issuedKeys) IsExpired() bool {
	switch {
	case p.pending != nil || p.last.err != nil:
		return true
	case p.last.Expiration.IsZero(): // minio-go would run the program for each request
		return time.Since(p.last.at) > time.Minute
	}
	return p.Provider.IsExpired()
}

func (p *issuedKeys) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	if p.pending == nil {
		p.pending = make(chan issued, 1)
		go func(done chan<- issued) { done <- p.ask(*cc) }(p.pending)
	}
	ctx, cancel := context.WithTimeout(cmp.Or(cc.Context, context.Background()), timeout)
	defer cancel()
	select {
	case p.last = <-p.pending:
		p.pending = nil
		return p.last.Value, p.last.err
	case <-ctx.Done():
		return credentials.Value{}, p.failure(errors.New("it does not answer in time"))
	}
}

func (p *issuedKeys) ask(cc credentials.CredContext) issued {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cc.Context = ctx
	if p.c.Issuer.Kind == process && !p.c.Origin.trusted() {
		return issued{err: p.failure(errors.New("its profile is missing, or has another owner"))}
	}
	keys, err := p.Provider.RetrieveWithCredContext(&cc)
	switch {
	case err != nil && cause(err) != errNoS3:
		err = p.failure(cause(err))
	case err != nil || keys.AccessKeyID == "":
		err = p.failure(errors.New("it has failed, or its answer is not valid"))
	case p.c.Endpoint == "" && !amazonName().MatchString(keys.AccessKeyID):
		err = keysError{errNotAmazon}
	}
	return issued{keys, err, time.Now()}
}

func (p *issuedKeys) failure(why error) error {
	return keysError{classify(fmt.Errorf("the %s gives no keys: %v", p.c.Issuer.Kind, why), errUnreachable)}
}
