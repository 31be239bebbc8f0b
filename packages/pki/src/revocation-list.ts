/**
 * Certificates that ended before their time, as a certificate revocation list (RFC 5280): for other replicas, and for the file that etcd reads anew for each
 * connection. What stands in it is kept beside it as JSON, so that a start needs no reader of such lists.
 */
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { readBytesIfExists, readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';
import type { ClusterCa, KeyAndCert } from './api';
import { type Asn1, algorithmOf, isSignature, loadAsn1, signContent, toArrayBuffer } from './asn1';
import { certificatesIn } from './chain';
import { leafFiles } from './leaf-files';

export type EndedCertificate = {
  /** Hexadecimal, lower case, without leading zeros: see `serialOf`. */
  readonly serial: string;
  /** When it ended, milliseconds since the epoch, to the second. */
  readonly atMs: number;
};

/** A list nests eight deep; each certificate on it has four parts. What others send is read no further. */
const LIMITS = { maxDepth: 16, maxNodes: 100_000 };
/** Nobody looks for the next list at the end of this one: it is there when something changes. RFC 5280 wants a date all the same. */
const NEXT_UPDATE_MS = 10 * 366 * 86_400_000;

export const revocationFile = (pkiDir: string): string => join(pkiDir, 'ended.crl');

/** How a certificate is named in lists. */
export const serialOf = ({ serialNumber }: { readonly serialNumber: string }): string => plainSerial(serialNumber);

const plainSerial = (hex: string): string => hex.toLowerCase().replace(/^0+(?=.)/, '');

/** The serials of the certificates that this replica shows to others; those that cannot be read are left out. */
export const ownSerials = async (pkiDir: string): Promise<string[]> => {
  const files = Object.values(leafFiles(pkiDir)).map(({ certFile }) => certFile);
  const found = await Promise.all(files.map((file) => readBytesIfExists(file)));
  return found.flatMap((pem) => {
    try {
      return pem === null ? [] : [serialOf(new X509Certificate(pem))];
    } catch {
      return [];
    }
  });
};

/** The CA where its key is here. Else the replica itself, whose list is good for its own etcd alone: that compares serials, and no signature. */
const signerOf = async ({ certPem, keyPem }: ClusterCa, pkiDir: string): Promise<KeyAndCert> => {
  if (keyPem !== null) return { certPem, keyPem };
  const { certFile, keyFile } = leafFiles(pkiDir).peer;
  return { certPem: await readFile(certFile, 'utf8'), keyPem: await readFile(keyFile, 'utf8') };
};

/** Signs a list. DER. */
export const writeRevocationList = async (
  ca: ClusterCa,
  pkiDir: string,
  { ended, nowMs }: { ended: readonly EndedCertificate[]; nowMs: number },
): Promise<Buffer> => {
  const asn1 = await loadAsn1();
  const { AsnConvert } = asn1;
  const signer = await signerOf(ca, pkiDir);
  const { subject } = AsnConvert.parse(new X509Certificate(signer.certPem).raw, asn1.Certificate).tbsCertificate;
  const signatureAlgorithm = algorithmOf(asn1, signer.keyPem);
  const number = new asn1.Extension({
    extnID: asn1.id_ce_cRLNumber,
    // Seconds since 1970 only ever grow, and need no memory.
    extnValue: new asn1.OctetString(AsnConvert.serialize(new asn1.CRLNumber(Math.floor(nowMs / 1_000)))),
  });
  const tbsCertList = new asn1.TBSCertList({
    version: asn1.Version.v2,
    signature: signatureAlgorithm,
    issuer: subject,
    thisUpdate: new asn1.Time(nowMs),
    nextUpdate: new asn1.Time(nowMs + NEXT_UPDATE_MS),
    ...(ended.length === 0 ? {} : { revokedCertificates: ended.map((one) => entryOf(asn1, one)) }),
    crlExtensions: [number],
  });
  const signature = signContent(asn1, tbsCertList, signer.keyPem);
  return Buffer.from(AsnConvert.serialize(new asn1.CertificateList({ tbsCertList, signatureAlgorithm, signature })));
};

const entryOf = (asn1: Asn1, { serial, atMs }: EndedCertificate) => {
  const bytes = Buffer.from(serial.padStart(serial.length + (serial.length % 2), '0'), 'hex');
  // An integer whose first bit is set would be a negative one.
  const positive = (bytes[0] ?? 0) > 0x7f ? Buffer.concat([Buffer.of(0), bytes]) : bytes;
  return new asn1.RevokedCertificate({ userCertificate: toArrayBuffer(positive), revocationDate: new asn1.Time(atMs) });
};

/** Reads a list. `trustPem`: who may have signed it; null: whoever did. Throws CERT_INVALID. */
export const readRevocationList = async (
  der: Uint8Array,
  trustPem: string | null,
): Promise<readonly EndedCertificate[]> => {
  const asn1 = await loadAsn1();
  const list = parse(asn1, der);
  const { tbsCertListRaw: content, signatureAlgorithm: algorithm, signature, tbsCertList } = list;
  const isTrusted =
    trustPem === null ||
    certificatesIn(trustPem).some(
      (pem) => content !== undefined && isSignature(asn1, { content, algorithm, signature }, pem),
    );
  if (!isTrusted)
    throw new AppError('CERT_INVALID', { message: 'the certificate revocation list is not signed by the cluster CA' });
  return (tbsCertList.revokedCertificates ?? []).map(({ userCertificate, revocationDate }) => ({
    serial: plainSerial(Buffer.from(userCertificate).toString('hex')),
    atMs: revocationDate.getTime().getTime(),
  }));
};

const parse = (asn1: Asn1, der: Uint8Array) => {
  try {
    return asn1.AsnConvert.parse(der, asn1.CertificateList, { berOptions: LIMITS });
  } catch (cause) {
    throw new AppError('CERT_INVALID', { message: 'failed to parse the certificate revocation list', cause });
  }
};

const SavedSchema = z.object({
  v: z.literal(1),
  ended: z.array(z.object({ serial: z.string().regex(/^[0-9a-f]+$/), atMs: z.number().int() })),
  /** Fingerprint of the CA; null: this replica signed it for itself. */
  signedBy: z.string().nullable(),
  /** The list as etcd reads it, base64. */
  crl: z.base64(),
});
export type SavedList = Omit<z.output<typeof SavedSchema>, 'v'>;

const savedFile = (pkiDir: string): string => join(pkiDir, 'ended.json');

/** Signs a list and keeps it. */
export const saveRevocationList = async (
  ca: ClusterCa,
  pkiDir: string,
  content: { ended: readonly EndedCertificate[]; nowMs: number },
): Promise<SavedList> => {
  const crl = (await writeRevocationList(ca, pkiDir, content)).toString('base64');
  const saved = { ended: [...content.ended], signedBy: ca.keyPem === null ? null : ca.fingerprint, crl };
  await writeFileAtomic(savedFile(pkiDir), `${JSON.stringify({ v: 1, ...saved })}\n`);
  await restoreRevocationFile(pkiDir, saved);
  return saved;
};

/** Makes the file that etcd reads what it should be. */
export const restoreRevocationFile = async (pkiDir: string, { crl }: SavedList): Promise<void> => {
  const der = Buffer.from(crl, 'base64');
  const found = await readBytesIfExists(revocationFile(pkiDir)).catch(() => null);
  if (found?.equals(der) !== true) await writeFileAtomic(revocationFile(pkiDir), der);
};

/**
 * What is kept here, with the file that etcd reads in place: it takes no connection without one. Has to be done before etcd starts, and needs the leaves of
 * this replica. `isLost`: there was a list, and nobody can read it; an empty one took its place until others tell what they know.
 */
export const openRevocationList = async (
  ca: ClusterCa,
  pkiDir: string,
): Promise<{ readonly saved: SavedList; readonly isLost: boolean }> => {
  const text = await readFileIfExists(savedFile(pkiDir)).catch(() => '');
  try {
    const saved = SavedSchema.parse(JSON.parse(text ?? ''));
    await restoreRevocationFile(pkiDir, saved);
    return { saved, isLost: false };
  } catch {
    return { saved: await saveRevocationList(ca, pkiDir, { ended: [], nowMs: Date.now() }), isLost: text !== null };
  }
};
