/**
 * ASN.1 helpers for certificates, certificate signing requests and revocation lists. The X.509 and PKCS#10 structures
 * come from the `@peculiar/asn1-*` packages. Keys and signatures are handled by Node.js, as everywhere in this package.
 */
import { createPublicKey, sign, verify } from 'node:crypto';
import type { AlgorithmIdentifier, Name, SubjectPublicKeyInfo } from '@peculiar/asn1-x509';
import { AppError } from '@quorate/core/errors/app-error';
import { isP256Key } from './keys';

/** The object identifier of ecdsa-with-SHA256 (RFC 5758). */
const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';

/** Loads the ASN.1 packages on first use, so that an idle daemon does not keep them in memory. */
export const loadAsn1 = async () => {
  const [schema, x509, csr] = await Promise.all([
    import('@peculiar/asn1-schema'),
    import('@peculiar/asn1-x509'),
    import('@peculiar/asn1-csr'),
  ]);
  return {
    ...schema,
    ...x509,
    CertificationRequest: csr.CertificationRequest,
    CertificationRequestInfo: csr.CertificationRequestInfo,
    Attributes: csr.Attributes,
  };
};
export type Asn1 = Awaited<ReturnType<typeof loadAsn1>>;

/**
 * Returns the SHA-256 signature algorithm for a public or private key in PEM format.
 *
 * @throws AppError `CERT_INVALID` if the key is not a P-256 key.
 */
export const getSignatureAlgorithm = (asn1: Asn1, keyPem: string): AlgorithmIdentifier => {
  if (!isP256Key(keyPem)) throw new AppError('CERT_INVALID', { message: 'the key must be an ECDSA P-256 key' });
  return new asn1.AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 });
};

/** Encodes an ASN.1 structure as DER and signs it with SHA-256. */
export const signContent = (asn1: Asn1, content: object, keyPem: string): ArrayBuffer =>
  toArrayBuffer(sign('sha256', Buffer.from(asn1.AsnConvert.serialize(content)), keyPem));

/** Returns true if the signature was made with this key and the declared algorithm matches the key's type. */
export const verifySignature = (
  asn1: Asn1,
  signed: { content: ArrayBuffer; algorithm: AlgorithmIdentifier; signature: ArrayBuffer },
  keyPem: string,
): boolean =>
  signed.algorithm.algorithm === getSignatureAlgorithm(asn1, keyPem).algorithm &&
  verify('sha256', Buffer.from(signed.content), keyPem, Buffer.from(signed.signature));

/** Returns the SubjectPublicKeyInfo of a public or private key in PEM format. */
export const toPublicKeyInfo = (asn1: Asn1, keyPem: string): SubjectPublicKeyInfo =>
  asn1.AsnConvert.parse(createPublicKey(keyPem).export({ type: 'spki', format: 'der' }), asn1.SubjectPublicKeyInfo);

/** Builds a distinguished name with one UTF8String attribute per RDN. The types are object identifiers. */
export const toDistinguishedName = (
  asn1: Asn1,
  attributes: readonly { readonly type: string; readonly value: string }[],
): Name =>
  new asn1.Name(
    attributes.map(
      ({ type, value }) =>
        new asn1.RelativeDistinguishedName([
          new asn1.AttributeTypeAndValue({ type, value: new asn1.AttributeValue({ utf8String: value }) }),
        ]),
    ),
  );

/** Copies bytes to a new ArrayBuffer, which is the type that the ASN.1 packages expect. */
export const toArrayBuffer = (bytes: Uint8Array): ArrayBuffer => new Uint8Array(bytes).buffer;
