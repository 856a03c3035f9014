package setup

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/json"

	"mars/transport"
)

func sealer(secret transport.Secret, purpose string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, secret, nil, "mars setup "+purpose+" 1", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// seal encrypts a value as JSON with the cluster secret, because an invitation stays in the history of a shell.
func (r *run) seal(value any, purpose string) ([]byte, error) {
	secret, err := transport.LoadSecret(r.secretFile())
	if err != nil {
		return nil, err
	}
	aead, err := sealer(secret, purpose)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(value)
	return aead.Seal(nil, nil, text, nil), err
}

// unseal returns the JSON of seal; nil if no secret of this node fits.
func (r *run) unseal(sealed []byte, purpose string) ([]byte, error) {
	secrets, err := transport.LoadSecrets(r.secretFile())
	if err != nil {
		return nil, err
	}
	for _, secret := range secrets {
		aead, err := sealer(secret, purpose)
		if err != nil {
			return nil, err
		}
		if text, err := aead.Open(nil, nil, sealed, nil); err == nil {
			return text, nil
		}
	}
	return nil, nil
}
