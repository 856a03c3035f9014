package store

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"mars/internal/format/input"
)

// Credentials give access to an S3 server. They have keys, or one source of temporary keys.
type Credentials struct {
	Endpoint string `json:"endpoint,omitempty"` // a URL or a host; "": Amazon
	Region   string `json:"region,omitempty"`
	CABundle string `json:"ca_bundle,omitempty"` // a file; "": the authorities of the machine

	ID     string `json:"id,omitempty"`
	Secret string `json:"secret,omitempty"`
	Token  string `json:"token,omitempty"`
	Origin Origin `json:"origin,omitzero"` // its present keys replace these
	Issuer Issuer `json:"issuer,omitzero"`

	StorageClass string `json:"storage_class,omitempty"`
	SSE          string `json:"sse,omitempty"` // encryption by the server
	KMSKey       string `json:"kms_key,omitempty"`
}

// FromVariables returns the credentials that the environment gives, or else the files of the AWS tools.
func FromVariables(get func(name string) string) (Credentials, error) {
	env := environment(get)
	return resolve([]profile{env}, cmp.Or(get("AWS_PROFILE"), "default"), true,
		cmp.Or(get("AWS_SHARED_CREDENTIALS_FILE"), inHome(get, "credentials")), cmp.Or(get("AWS_CONFIG_FILE"), inHome(get, "config")))
}

// FromFile returns the credentials in the text of a file for the shell or for the AWS tools. All settings but the keys can
// also come from the environment, or from the configuration of those tools.
func FromFile(path string, text []byte, get func(name string) string) (Credentials, error) {
	p, err := parseProfile(path, text, cmp.Or(get("AWS_PROFILE"), "default"), true)
	if err != nil {
		return Credentials{}, err
	}
	config := inHome(get, "config")
	if dir := filepath.Dir(p.origin.File); filepath.Base(dir) == ".aws" {
		config = filepath.Join(dir, "config")
	}
	return resolve([]profile{p, environment(get)}, p.origin.Profile, false, cmp.Or(get("AWS_CONFIG_FILE"), config))
}

func inHome(get func(string) string, name string) string {
	if get("HOME") == "" {
		return ""
	}
	return filepath.Join(get("HOME"), ".aws", name)
}

// resolve takes each setting from the first profile that has it. Unless the first one has keys and an endpoint, it adds the
// profiles with a name from some files. Without anyKeys, only the first profile can give the keys.
func resolve(list []profile, name string, anyKeys bool, files ...string) (c Credentials, err error) {
	c = list[0].keys()
	if !c.hasSource() || list[0].endpoint() == "" {
		for _, file := range files {
			p, err := readProfile(file, name)
			if err != nil {
				return c, err
			}
			list = append(list, p)
			if anyKeys && !c.hasSource() {
				c = p.keys()
			}
		}
	}
	value := func(name string) (text string) {
		for _, p := range list {
			text = cmp.Or(text, p.values[name])
		}
		return text
	}
	// The region of another server would be wrong, and the client can ask for the right one.
	server := list[max(0, slices.IndexFunc(list, func(p profile) bool { return p.endpoint() != "" }))]
	c.Endpoint = server.endpoint()
	c.Region = cmp.Or(list[0].region(), server.region())
	c.CABundle = absolute(value("CA_BUNDLE"))
	c.StorageClass = strings.ToUpper(value("STORAGE_CLASS"))
	c.SSE = value("SSE")
	c.KMSKey = value("SSE_KMS_KEY_ID")
	switch c.Issuer.Kind {
	case webIdentity:
		c.Issuer.Endpoint = value("ENDPOINT_URL_STS")
	case instanceRole:
		c.Issuer.Endpoint = value("EC2_METADATA_SERVICE_ENDPOINT")
	case "":
		if c.ID != "" && c.Secret != "" {
			break
		} else if name != "default" {
			return c, fmt.Errorf("the profile %.40q has no keys, and no source of them", name)
		}
		return c, errors.New("AWS_ACCESS_KEY_ID or AWS_SECRET_ACCESS_KEY is not set")
	}
	return c, c.checkServer(list)
}

// keys returns the keys of a profile, or their source.
func (p profile) keys() Credentials {
	v := p.values
	c := Credentials{ID: v["ACCESS_KEY_ID"], Secret: v["SECRET_ACCESS_KEY"], Token: v["SESSION_TOKEN"], Origin: p.origin}
	switch {
	case c.hasSource():
	case v["WEB_IDENTITY_TOKEN_FILE"] != "":
		c.Issuer = Issuer{Kind: webIdentity, TokenFile: absolute(v["WEB_IDENTITY_TOKEN_FILE"]), Role: v["ROLE_ARN"]}
	case strings.EqualFold(v["CREDENTIAL_SOURCE"], "Ec2InstanceMetadata"):
		c.Issuer.Kind = instanceRole
	case v["CREDENTIAL_PROCESS"] != "" && p.origin.File != "":
		c.Issuer.Kind = process
	}
	return c
}

func (c Credentials) hasSource() bool { return c.ID != "" || c.Secret != "" || c.Issuer.Kind != "" }

// amazonName matches the IDs of Amazon's keys, and the names of its roles.
var amazonName = input.Pattern(`^(AKIA|ASIA|arn:aws:iam::\d{12}:)`)

var (
	errEndpoint  = errors.New("AWS_ENDPOINT_URL is not like https://HOST or http://HOST:PORT")
	errNotAmazon = errors.New("AWS_ENDPOINT_URL is not set, and the credentials are not of Amazon's form")
)

// checkServer refuses Amazon as the default if anything points to another server.
func (c Credentials) checkServer(list []profile) error {
	if c.Endpoint != "" {
		return nil
	}
	for _, p := range list {
		if name := p.strayEndpoint(); name != "" {
			return fmt.Errorf("the setting %.40s is unknown: name the server with AWS_ENDPOINT_URL", name)
		}
	}
	if (c.ID != "" || c.Issuer.Kind == webIdentity) && !amazonName().MatchString(c.ID+c.Issuer.Role) {
		return errNotAmazon
	}
	return nil
}

// server returns the URL of the endpoint.
func (c Credentials) server() (*url.URL, error) {
	endpoint := cmp.Or(c.Endpoint, "s3.amazonaws.com")
	if !strings.Contains(endpoint, "://") {
		endpoint = "https://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil {
		return nil, errEndpoint
	}
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	onlyHost := u.Host != "" && strings.Trim(u.Path, "/") == ""
	if !isHTTP || !onlyHost {
		return nil, errEndpoint
	}
	return u, nil
}

func (c Credentials) uploadOptions() (o minio.PutObjectOptions, err error) {
	o = minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true, StorageClass: c.StorageClass}
	switch sse := strings.ToLower(c.SSE); {
	case slices.Contains(coldClasses, c.StorageClass):
		err = fmt.Errorf("AWS_STORAGE_CLASS: objects in %s cannot be read at once; choose a class like STANDARD_IA", c.StorageClass)
	case sse == "aws:kms" || (sse == "" && c.KMSKey != ""):
		o.ServerSideEncryption, err = encrypt.NewSSEKMS(c.KMSKey, nil)
	case sse == "aes256" && c.KMSKey == "":
		o.ServerSideEncryption = encrypt.NewSSE()
	case sse != "":
		err = errors.New("AWS_SSE takes AES256 or aws:kms, and only the latter takes AWS_SSE_KMS_KEY_ID")
	}
	return o, err
}

// Renewed returns the credentials with the keys that their file has now. It ignores a file that is missing or incomplete,
// has another owner, or names another server.
func (c Credentials) Renewed() Credentials {
	if !c.Origin.trusted() || c.Issuer.Kind != "" {
		return c
	}
	p, _ := readProfile(c.Origin.File, c.Origin.Profile) // empty after an error
	if k := p.keys(); k.ID != "" && k.Secret != "" && cmp.Or(p.endpoint(), c.Endpoint) == c.Endpoint {
		c.ID = k.ID
		c.Secret = k.Secret
		c.Token = k.Token
	}
	return c
}

// Adopt returns the credentials of another node for the use on this one. That node must not choose files to send or
// programs to run. So only its keys count, unless this node has their file, too: below dir, and for the same server.
func (c Credentials) Adopt(dir string) (Credentials, error) {
	if below, _ := filepath.Rel(dir, c.Origin.File); filepath.IsLocal(below) {
		p, _ := readProfile(filepath.Join(dir, below), c.Origin.Profile) // empty after an error
		if own, err := resolve([]profile{p}, c.Origin.Profile, false); err == nil && own.Endpoint == c.Endpoint {
			c.ID = own.ID
			c.Secret = own.Secret
			c.Token = own.Token
			c.Origin = own.Origin
			c.Issuer = own.Issuer
			return c, nil
		}
	}
	if c.Issuer.Kind != "" {
		return Credentials{}, fmt.Errorf("the %s needs the same file of --credentials below %s on both nodes", c.Issuer.Kind, dir)
	}
	c.Origin = Origin{}
	return c, nil
}
