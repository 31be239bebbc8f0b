import type { CertificationRequest } from '@peculiar/asn1-csr';
import { AppError } from '@quorate/core/errors/app-error';
import { chunkText } from '@quorate/core/text/strings';
import { type Asn1, algorithmOf, isSignature, loadAsn1, nameOf, publicKeyInfoOf, signContent } from './asn1';
import { publicKeySha256 } from './chain';
import { isFitForLeaf, publicKeyOf } from './keys';

/** A request of ours nests five deep and has some thirty parts; what a stranger sends is read no further than a little beyond. */
const LIMITS = { maxDepth: 16, maxNodes: 256 };
const COMMON_NAME = '2.5.4.3';
const HEAD = '-----BEGIN CERTIFICATE REQUEST-----';
const FOOT = '-----END CERTIFICATE REQUEST-----';

/** What a signer takes from a request: the key, and nothing else. Names, uses and hosts of the leaf are the signer's to decide. */
export type CsrContent = { readonly publicKeyPem: string; readonly publicKeySha256: string };

/** A PKCS#10 request for a key. PEM. */
export const createCsr = async (keyPem: string, memberName: string): Promise<string> => {
  const asn1 = await loadAsn1();
  const certificationRequestInfo = new asn1.CertificationRequestInfo({
    subject: nameOf(asn1, [{ type: COMMON_NAME, value: memberName }]),
    subjectPKInfo: publicKeyInfoOf(asn1, keyPem),
    attributes: new asn1.Attributes(),
  });
  const signature = signContent(asn1, certificationRequestInfo, keyPem);
  const csr = new asn1.CertificationRequest({
    certificationRequestInfo,
    signatureAlgorithm: algorithmOf(asn1, keyPem),
    signature,
  });
  const lines = chunkText(Buffer.from(asn1.AsnConvert.serialize(csr)).toString('base64'), 64);
  return `${[HEAD, ...lines, FOOT].join('\n')}\n`;
};

/** Reads a request and verifies that its sender holds the private key. Throws INVALID_INPUT. */
export const readCsr = async (csrPem: string): Promise<CsrContent> => {
  const asn1 = await loadAsn1();
  const { csr, publicKeyPem } = parse(asn1, csrPem);
  // Before the signature is looked at: a huge key or exponent would make that expensive.
  if (!isFitForLeaf(publicKeyPem)) throw refused('the key must be ECDSA P-256, or RSA with 2048 to 4096 bits');
  const { certificationRequestInfoRaw: content, signatureAlgorithm: algorithm, signature } = csr;
  if (content === undefined || !isSignature(asn1, { content, algorithm, signature }, publicKeyPem))
    throw refused('the signature does not match the public key');
  return { publicKeyPem, publicKeySha256: publicKeySha256(publicKeyPem) };
};

const parse = (asn1: Asn1, csrPem: string): { readonly csr: CertificationRequest; readonly publicKeyPem: string } => {
  try {
    const der = Buffer.from(csrPem.split(HEAD)[1]?.split(FOOT)[0] ?? '', 'base64');
    const csr = asn1.AsnConvert.parse(der, asn1.CertificationRequest, { berOptions: LIMITS });
    const info = Buffer.from(asn1.AsnConvert.serialize(csr.certificationRequestInfo.subjectPKInfo)).toString('base64');
    return { csr, publicKeyPem: publicKeyOf(`-----BEGIN PUBLIC KEY-----\n${info}\n-----END PUBLIC KEY-----\n`) };
  } catch (cause) {
    throw refused('the request cannot be parsed', cause);
  }
};

const refused = (why: string, cause?: unknown): AppError =>
  new AppError('INVALID_INPUT', { message: `invalid certificate signing request: ${why}`, cause });
