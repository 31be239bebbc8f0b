// Reads and validates the files of an uploaded certificate. A file chooses the cost of its own decryption, so the
// daemon runs this code only in a parser process.

import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { createSecureContext } from 'node:tls';
import type { CertificateUpload } from '@quorate/core/api/certificates';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { isSignedBy, splitPemCertificates, validityAt } from './chain';
import { type KeysAndCertificates, readPkcs12 } from './pkcs12';
import type { KeyAndCert } from './types';

const PEM_KEY = /-----BEGIN ((?:[A-Z]+ )?PRIVATE KEY)-----[\s\S]*?-----END \1-----/g;
const SERVER_AUTH_OID = '1.3.6.1.5.5.7.3.1';
const MAX_CERTIFICATES = 16;
const NEW_CERTIFICATE_HINT = 'Request a new certificate from your CA.';

export const certificateUploadParser = {
  subject: 'the certificate',
  /**
   * Finds the private key, its certificate and the issuers in the files, in any order.
   *
   * @returns The unencrypted key, and the chain with the server's certificate first.
   * @throws AppError `CERTIFICATE_PASSWORD_WRONG` or `CERTIFICATE_UNUSABLE`.
   */
  parse: ({ files, password = '', nowMs }: CertificateUpload & { readonly nowMs: number }): KeyAndCert => {
    const contents = files.map((file) => readContents(Buffer.from(file, 'base64'), password));
    const [key, ...otherKeys] = contents.flatMap(({ keys }) => keys);
    const isValid = (certificate: X509Certificate): boolean => validityAt(certificate, nowMs) === 'valid';
    // A bundle can also contain the expired predecessor of a certificate.
    const certificates = contents
      .flatMap((content) => content.certificates)
      .sort((a, b) => Number(isValid(b)) - Number(isValid(a)));
    if (key === undefined) throw unusable('the upload contains no private key');
    const keyPem = toPem(key);
    // After `equals` has compared keys of different types, Node.js fails to read the next key.
    if (otherKeys.some((other) => toPem(other) !== keyPem)) throw unusable('the upload contains several private keys');
    if (certificates.length === 0) throw unusable('the upload contains no certificate');
    if (certificates.length > MAX_CERTIFICATES)
      throw unusable(`the upload contains more than ${MAX_CERTIFICATES} certificates`);
    const leaf = certificates.find((certificate) => certificate.checkPrivateKey(key));
    if (leaf === undefined) throw unusable('the private key does not match the certificate');
    const chain = buildChain(leaf, certificates);
    // Clients can usually find another path around an expired certificate that is higher in the chain.
    for (const certificate of chain.slice(0, 2))
      requireValid(certificate, certificate === leaf ? 'the certificate' : "the issuer's certificate", nowMs);
    requireBrowserSupport(leaf, key);
    const certPem = chain.filter(isValid).join('');
    try {
      createSecureContext({ cert: certPem, key: keyPem, ca: [] });
    } catch (error) {
      throw unusable(`TLS cannot use the certificate (${(error as Error).message})`, NEW_CERTIFICATE_HINT);
    }
    return { certPem, keyPem };
  },
};

const toPem = (key: KeyObject): string => key.export({ type: 'pkcs8', format: 'pem' }).toString();

const readContents = (file: Buffer, password: string): KeysAndCertificates => {
  const text = file.toString('latin1');
  let contents: KeysAndCertificates | null;
  try {
    contents = text.includes('-----BEGIN ') ? readPem(text, password) : readPkcs12(file, password);
  } catch (cause) {
    throw new AppError('CERTIFICATE_UNUSABLE', {
      message: 'a file is corrupt, is neither PEM nor PKCS#12, or uses an unsupported algorithm',
      hint: 'Export the certificate and its key again, as PEM or as PKCS#12 with AES or 3DES encryption.',
      cause,
    });
  }
  if (contents !== null) return contents;
  const message = password === '' ? 'the file requires a password' : 'the password of the file is wrong';
  throw new AppError('CERTIFICATE_PASSWORD_WRONG', { message });
};

/** Returns null if the password is wrong. */
const readPem = (text: string, passphrase: string): KeysAndCertificates | null => {
  const certificates = splitPemCertificates(text).map((pem) => new X509Certificate(pem));
  // A truncated chain would otherwise be served without its last certificate.
  if (certificates.length !== text.split('-----BEGIN CERTIFICATE-----').length - 1) throw new Error('truncated');
  try {
    return { certificates, keys: (text.match(PEM_KEY) ?? []).map((key) => createPrivateKey({ key, passphrase })) };
  } catch (error) {
    if (text.includes('ENCRYPTED')) return null;
    throw error;
  }
};

const buildChain = (certificate: X509Certificate, candidates: readonly X509Certificate[]): X509Certificate[] => {
  const others = candidates.filter(({ raw }) => !raw.equals(certificate.raw));
  const issuer = others.find((candidate) => candidate.ca && isSignedBy(certificate, candidate));
  return [certificate, ...(issuer === undefined ? [] : buildChain(issuer, others))];
};

const requireValid = (certificate: X509Certificate, name: string, nowMs: number): void => {
  const format = (time: string): string => formatTime(new Date(time).toISOString());
  const validity = validityAt(certificate, nowMs);
  if (validity === 'expired') throw unusable(`${name} expired on ${format(certificate.validTo)}`, NEW_CERTIFICATE_HINT);
  if (validity === 'not-yet-valid')
    throw unusable(
      `${name} is not valid before ${format(certificate.validFrom)}`,
      'Upload it after that time, or correct the clocks of the replicas.',
    );
};

/** Rejects a certificate that no client would get, or that would lock browsers out of the dashboard. */
const requireBrowserSupport = (leaf: X509Certificate, key: KeyObject): void => {
  const { modulusLength = 0, namedCurve = '' } = key.asymmetricKeyDetails ?? {};
  const isSupported =
    key.asymmetricKeyType === 'rsa'
      ? modulusLength >= 2048 && modulusLength <= 8192
      : ['prime256v1', 'secp384r1'].includes(namedCurve);
  if (!isSupported)
    throw unusable('the key must be RSA with 2048 to 8192 bits, or EC on P-256 or P-384', NEW_CERTIFICATE_HINT);
  if (leaf.keyUsage?.includes(SERVER_AUTH_OID) === false)
    throw unusable("the certificate's extended key usage does not allow server authentication", NEW_CERTIFICATE_HINT);
  if (!/(^|, )DNS:/.test(leaf.subjectAltName ?? ''))
    throw unusable(
      'the certificate has no DNS name among its subject alternative names',
      "Request a certificate for the dashboard's DNS name. For an IP address, set listeners.public.cert_file instead.",
    );
};

const unusable = (message: string, hint?: string): AppError =>
  new AppError('CERTIFICATE_UNUSABLE', { message, ...(hint && { hint }) });
