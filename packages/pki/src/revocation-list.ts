/**
 * Maintains the certificate revocation list (CRL, RFC 5280). The CRL is sent to other replicas and written to
 * `revoked.crl`, which etcd reads for each new connection. Its contents are also stored in `revoked.json`, so that
 * startup does not need to load a CRL parser. In file and field names, "ended" means revoked.
 */
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readBytesIfExists, readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import * as z from 'zod';
import { type Asn1, getSignatureAlgorithm, loadAsn1, signContent, toArrayBuffer, verifySignature } from './asn1';
import { splitPemCertificates } from './chain';
import { leafFiles } from './leaf-files';
import type { ClusterCa, KeyAndCert } from './types';

export type RevokedCertificate = {
  /** The serial number in lowercase hexadecimal without leading zeros (see `getSerial`). */
  readonly serial: string;
  /** The revocation time in Unix milliseconds. A CRL stores it with a precision of one second. */
  readonly atMs: number;
};

/** Parser limits for untrusted input. A CRL is eight levels deep, and has four nodes per certificate. */
const PARSER_LIMITS = { maxDepth: 16, maxNodes: 100_000 };
/**
 * RFC 5280 requires a nextUpdate date. It is far in the future, because a new CRL is issued only when entries change.
 */
const NEXT_UPDATE_MS = 10 * 366 * 86_400_000;

/** Returns the path of the CRL file that etcd reads. */
export const revocationFile = (pkiDir: string): string => join(pkiDir, 'revoked.crl');

/** Returns the serial number of a certificate in the form that the revocation list uses. */
export const getSerial = ({ serialNumber }: { readonly serialNumber: string }): string => normalizeSerial(serialNumber);

const normalizeSerial = (hex: string): string => hex.toLowerCase().replace(/^0+(?=.)/, '');

/** Returns the serial numbers of this replica's leaf certificates. Missing and unparsable certificates are omitted. */
export const readLocalSerials = async (pkiDir: string): Promise<string[]> => {
  const files = Object.values(leafFiles(pkiDir)).map(({ certFile }) => certFile);
  const pems = await Promise.all(files.map((file) => readBytesIfExists(file)));
  return pems.flatMap((pem) => {
    try {
      return pem === null ? [] : [getSerial(new X509Certificate(pem))];
    } catch {
      return [];
    }
  });
};

/**
 * Returns the CA if its key is available, and otherwise this replica's peer certificate. A CRL signed with the peer key
 * works only for the local etcd, which compares serial numbers but does not verify the signature.
 */
const chooseSigner = async ({ certPem, keyPem }: ClusterCa, pkiDir: string): Promise<KeyAndCert> => {
  if (keyPem !== null) return { certPem, keyPem };
  const { certFile, keyFile } = leafFiles(pkiDir).peer;
  return { certPem: await readFile(certFile, 'utf8'), keyPem: await readFile(keyFile, 'utf8') };
};

/** Builds and signs a CRL for the revoked certificates in `revoked`. Returns DER. */
export const signRevocationList = async (
  ca: ClusterCa,
  pkiDir: string,
  { revoked, nowMs }: { revoked: readonly RevokedCertificate[]; nowMs: number },
): Promise<Buffer> => {
  const asn1 = await loadAsn1();
  const { AsnConvert } = asn1;
  const signer = await chooseSigner(ca, pkiDir);
  const { subject } = AsnConvert.parse(new X509Certificate(signer.certPem).raw, asn1.Certificate).tbsCertificate;
  const signatureAlgorithm = getSignatureAlgorithm(asn1, signer.keyPem);
  const crlNumber = new asn1.Extension({
    extnID: asn1.id_ce_cRLNumber,
    // The Unix time in seconds is an increasing CRL number that needs no stored counter.
    extnValue: new asn1.OctetString(AsnConvert.serialize(new asn1.CRLNumber(Math.floor(nowMs / 1_000)))),
  });
  const tbsCertList = new asn1.TBSCertList({
    version: asn1.Version.v2,
    signature: signatureAlgorithm,
    issuer: subject,
    thisUpdate: new asn1.Time(nowMs),
    nextUpdate: new asn1.Time(nowMs + NEXT_UPDATE_MS),
    ...(revoked.length === 0 ? {} : { revokedCertificates: revoked.map((entry) => toCrlEntry(asn1, entry)) }),
    crlExtensions: [crlNumber],
  });
  const signature = signContent(asn1, tbsCertList, signer.keyPem);
  return Buffer.from(AsnConvert.serialize(new asn1.CertificateList({ tbsCertList, signatureAlgorithm, signature })));
};

const toCrlEntry = (asn1: Asn1, { serial, atMs }: RevokedCertificate) => {
  const bytes = Buffer.from(serial.padStart(serial.length + (serial.length % 2), '0'), 'hex');
  // A DER integer with the top bit set would be negative, so prepend a zero byte.
  const positive = (bytes[0] ?? 0) > 0x7f ? Buffer.concat([Buffer.of(0), bytes]) : bytes;
  return new asn1.RevokedCertificate({ userCertificate: toArrayBuffer(positive), revocationDate: new asn1.Time(atMs) });
};

/**
 * Parses a DER CRL and returns its entries.
 *
 * @param trustPem - The CAs that may have signed the CRL. Null skips signature verification.
 * @throws AppError `CERT_INVALID` if the CRL is malformed or not signed by a trusted CA.
 */
export const parseRevocationList = async (
  der: Uint8Array,
  trustPem: string | null,
): Promise<readonly RevokedCertificate[]> => {
  const asn1 = await loadAsn1();
  const list = decodeCrl(asn1, der);
  const { tbsCertListRaw: content, signatureAlgorithm: algorithm, signature, tbsCertList } = list;
  const isTrusted =
    trustPem === null ||
    splitPemCertificates(trustPem).some(
      (pem) => content !== undefined && verifySignature(asn1, { content, algorithm, signature }, pem),
    );
  if (!isTrusted)
    throw new AppError('CERT_INVALID', { message: 'the certificate revocation list is not signed by the cluster CA' });
  return (tbsCertList.revokedCertificates ?? []).map(({ userCertificate, revocationDate }) => ({
    serial: normalizeSerial(Buffer.from(userCertificate).toString('hex')),
    atMs: revocationDate.getTime().getTime(),
  }));
};

const decodeCrl = (asn1: Asn1, der: Uint8Array) => {
  try {
    return asn1.AsnConvert.parse(der, asn1.CertificateList, { berOptions: PARSER_LIMITS });
  } catch (cause) {
    throw new AppError('CERT_INVALID', { message: 'failed to parse the certificate revocation list', cause });
  }
};

// @stored data/pki/revoked.json
export const SavedRevocationListSchema = z.object({
  v: z.literal(1),
  revoked: z.array(z.object({ serial: z.string().regex(/^[0-9a-f]+$/), atMs: z.number().int() })),
  /** The fingerprint of the signing CA, or null if this replica signed the CRL with its peer key. */
  signedBy: z.string().nullable(),
  /** The DER CRL that etcd reads, in base64. */
  crl: z.base64(),
});
/** The stored revocation list. `ended` lists the revoked certificates. */
export type SavedRevocationList = Omit<z.output<typeof SavedRevocationListSchema>, 'v'>;

const savedFile = (pkiDir: string): string => join(pkiDir, 'revoked.json');

/** Signs a CRL and writes both the JSON file and the file that etcd reads. */
export const saveRevocationList = async (
  ca: ClusterCa,
  pkiDir: string,
  content: { revoked: readonly RevokedCertificate[]; nowMs: number },
): Promise<SavedRevocationList> => {
  const crl = (await signRevocationList(ca, pkiDir, content)).toString('base64');
  const saved = { revoked: [...content.revoked], signedBy: ca.keyPem === null ? null : ca.fingerprint, crl };
  await writeFileAtomic(savedFile(pkiDir), `${JSON.stringify({ v: 1, ...saved })}\n`);
  await restoreRevocationFile(pkiDir, saved);
  return saved;
};

/** Rewrites the CRL file that etcd reads if it is missing or differs from the saved CRL. */
export const restoreRevocationFile = async (pkiDir: string, { crl }: SavedRevocationList): Promise<void> => {
  const der = Buffer.from(crl, 'base64');
  const existing = await readBytesIfExists(revocationFile(pkiDir)).catch(() => null);
  if (existing?.equals(der) !== true) await writeFileAtomic(revocationFile(pkiDir), der);
};

/**
 * Loads the saved CRL, or creates an empty one, and ensures that etcd's CRL file exists. Call this after the leaves are
 * issued and before etcd starts, because etcd accepts no connections without the file.
 *
 * @returns `isLost` is true if the saved CRL was unreadable. An empty CRL then replaces it until the other replicas
 *   send their entries.
 */
export const loadRevocationList = async (
  ca: ClusterCa,
  pkiDir: string,
): Promise<{ readonly saved: SavedRevocationList; readonly isLost: boolean }> => {
  const text = await readFileIfExists(savedFile(pkiDir)).catch(() => '');
  let saved: SavedRevocationList;
  try {
    saved = SavedRevocationListSchema.parse(JSON.parse(text ?? ''));
  } catch {
    return { saved: await saveRevocationList(ca, pkiDir, { revoked: [], nowMs: Date.now() }), isLost: text !== null };
  }
  await restoreRevocationFile(pkiDir, saved);
  return { saved, isLost: false };
};
