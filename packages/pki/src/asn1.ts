/**
 * What node-forge cannot do: certificates with a key on a curve in them, and requests for any key. The structures of X.509 and PKCS#10 are those of the
 * packages @peculiar/asn1-*; keys and signatures are Node's, as everywhere in this room.
 */
import { createPublicKey, sign, verify } from 'node:crypto';
import type { AlgorithmIdentifier, Name, SubjectPublicKeyInfo } from '@peculiar/asn1-x509';
import { AppError } from '@quorate/core/errors/app-error';
import { type KeyType, keyTypeOf } from './keys';

/** ecdsa-with-SHA256 of RFC 5758, which has no parameters, and sha256WithRSAEncryption of RFC 4055, whose are NULL. */
const SIGNED_BY = {
  ec: { algorithm: '1.2.840.10045.4.3.2' },
  rsa: { algorithm: '1.2.840.113549.1.1.11', parameters: null },
} as const satisfies Record<KeyType, Partial<AlgorithmIdentifier>>;

/** The packages, evaluated when they are first needed: an idle daemon does not hold them in memory. */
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

/** How a key (PEM of either half) signs: SHA-256. Throws CERT_INVALID for one that is neither RSA nor P-256. */
export const algorithmOf = (asn1: Asn1, keyPem: string): AlgorithmIdentifier => {
  const type = keyTypeOf(keyPem);
  if (type === null) throw new AppError('CERT_INVALID', { message: 'the key must be an RSA or ECDSA P-256 key' });
  return new asn1.AlgorithmIdentifier(SIGNED_BY[type]);
};

/** Signs what is encoded here for the first time. */
export const signContent = (asn1: Asn1, content: object, keyPem: string): ArrayBuffer =>
  toArrayBuffer(sign('sha256', Buffer.from(asn1.AsnConvert.serialize(content)), keyPem));

/** Whether this key made the signature, and by the algorithm that is named. */
export const isSignature = (
  asn1: Asn1,
  signed: { content: ArrayBuffer; algorithm: AlgorithmIdentifier; signature: ArrayBuffer },
  keyPem: string,
): boolean =>
  signed.algorithm.algorithm === algorithmOf(asn1, keyPem).algorithm &&
  verify('sha256', Buffer.from(signed.content), keyPem, Buffer.from(signed.signature));

export const publicKeyInfoOf = (asn1: Asn1, keyPem: string): SubjectPublicKeyInfo =>
  asn1.AsnConvert.parse(createPublicKey(keyPem).export({ type: 'spki', format: 'der' }), asn1.SubjectPublicKeyInfo);

/** A name of attributes that are UTF8Strings, each in a set of its own. Types are object identifiers. */
export const nameOf = (asn1: Asn1, attributes: readonly { readonly type: string; readonly value: string }[]): Name =>
  new asn1.Name(
    attributes.map(
      ({ type, value }) =>
        new asn1.RelativeDistinguishedName([
          new asn1.AttributeTypeAndValue({ type, value: new asn1.AttributeValue({ utf8String: value }) }),
        ]),
    ),
  );

export const toArrayBuffer = (bytes: Uint8Array): ArrayBuffer => new Uint8Array(bytes).buffer;
