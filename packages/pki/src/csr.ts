// Creates and verifies PKCS#10 certificate signing requests, with which joining hosts obtain their certificates.

import type { CertificationRequest } from '@peculiar/asn1-csr';
import { AppError } from '@quorate/core/errors/app-error';
import { chunkText } from '@quorate/core/text/strings';
import {
  type Asn1,
  getSignatureAlgorithm,
  loadAsn1,
  signContent,
  toDistinguishedName,
  toPublicKeyInfo,
  verifySignature,
} from './asn1';
import { publicKeySha256 } from './chain';
import { isP256Key, toPublicKeyPem } from './keys';

/** Parser limits for untrusted input. A request from Quorate is five levels deep and has about 30 nodes. */
const PARSER_LIMITS = { maxDepth: 16, maxNodes: 256 };
const COMMON_NAME = '2.5.4.3';
const PEM_HEADER = '-----BEGIN CERTIFICATE REQUEST-----';
const PEM_FOOTER = '-----END CERTIFICATE REQUEST-----';

/** The only data that is taken from a request is the public key. The signer decides the names, usages and hosts. */
export type CsrContent = { readonly publicKeyPem: string; readonly publicKeySha256: string };

/** Creates a certificate signing request for a private key, in PEM format. */
export const createCsr = async (keyPem: string, memberName: string): Promise<string> => {
  const asn1 = await loadAsn1();
  const certificationRequestInfo = new asn1.CertificationRequestInfo({
    subject: toDistinguishedName(asn1, [{ type: COMMON_NAME, value: memberName }]),
    subjectPKInfo: toPublicKeyInfo(asn1, keyPem),
    attributes: new asn1.Attributes(),
  });
  const signature = signContent(asn1, certificationRequestInfo, keyPem);
  const csr = new asn1.CertificationRequest({
    certificationRequestInfo,
    signatureAlgorithm: getSignatureAlgorithm(asn1, keyPem),
    signature,
  });
  const lines = chunkText(Buffer.from(asn1.AsnConvert.serialize(csr)).toString('base64'), 64);
  return `${[PEM_HEADER, ...lines, PEM_FOOTER].join('\n')}\n`;
};

/**
 * Parses a request, and verifies that its sender has the private key.
 *
 * @throws AppError `INVALID_INPUT` if the request is malformed, or its key or signature is not acceptable.
 */
export const readCsr = async (csrPem: string): Promise<CsrContent> => {
  const asn1 = await loadAsn1();
  const { csr, publicKeyPem } = parseCsr(asn1, csrPem);
  // Check the key first, because a huge RSA key would make signature verification expensive.
  if (!isP256Key(publicKeyPem)) throw invalidCsrError('the key must be ECDSA P-256');
  const { certificationRequestInfoRaw: content, signatureAlgorithm: algorithm, signature } = csr;
  if (content === undefined || !verifySignature(asn1, { content, algorithm, signature }, publicKeyPem))
    throw invalidCsrError('the signature does not match the public key');
  return { publicKeyPem, publicKeySha256: publicKeySha256(publicKeyPem) };
};

const parseCsr = (
  asn1: Asn1,
  csrPem: string,
): { readonly csr: CertificationRequest; readonly publicKeyPem: string } => {
  try {
    const der = Buffer.from(csrPem.split(PEM_HEADER)[1]?.split(PEM_FOOTER)[0] ?? '', 'base64');
    const csr = asn1.AsnConvert.parse(der, asn1.CertificationRequest, { berOptions: PARSER_LIMITS });
    const info = Buffer.from(asn1.AsnConvert.serialize(csr.certificationRequestInfo.subjectPKInfo)).toString('base64');
    return { csr, publicKeyPem: toPublicKeyPem(`-----BEGIN PUBLIC KEY-----\n${info}\n-----END PUBLIC KEY-----\n`) };
  } catch (cause) {
    throw invalidCsrError('the request cannot be parsed', cause);
  }
};

const invalidCsrError = (reason: string, cause?: unknown): AppError =>
  new AppError('INVALID_INPUT', { message: `invalid certificate signing request: ${reason}`, cause });
