/**
 * Tracks which CAs a replica trusts: its current CA, plus a second CA during a CA rotation. It also records the
 * fingerprints of former CAs, so that data from before a rotation is still recognized as belonging to this cluster.
 *
 * `trusted-cas.crt` exists only during a rotation. etcd and the listeners read it when they start. `former-cas`
 * contains one fingerprint per line.
 */
import { X509Certificate } from 'node:crypto';
import { dirname, join } from 'node:path';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { parseClusterCa } from './ca';
import type { CaFiles } from './ca-files';
import { type Chain, identifyPeer, splitPemCertificates } from './chain';
import type { ClusterCa, PeerIdentity } from './types';

/** A bundle of trusted CA certificates. */
export type CaTrust = {
  /** The concatenated certificates for TLS, with the current CA first. */
  readonly pem: string;
  readonly fingerprints: readonly string[];
  /** The path of a file that contains exactly these certificates, for etcd. */
  readonly file: string;
};

const trustFile = (certFile: string): string => join(dirname(certFile), 'trusted-cas.crt');
const formerFile = (certFile: string): string => join(dirname(certFile), 'former-cas');
/** Returns the paths at which the new CA is stored during a rotation, until it replaces the current CA. */
export const nextCaFiles = (certFile: string): CaFiles => ({
  certFile: join(dirname(certFile), 'next-ca.crt'),
  keyFile: join(dirname(certFile), 'next-ca.key'),
});

/**
 * Returns the CAs that the replica would trust if it started now: the current CA, and the CAs of the same cluster in
 * the trust file. Unparsable entries are ignored.
 */
export const readTrust = async (
  certFile: string,
  currentCa: Pick<ClusterCa, 'certPem' | 'fingerprint' | 'clusterId'>,
): Promise<CaTrust> => {
  const text = (await readFileIfExists(trustFile(certFile))) ?? '';
  const others = splitPemCertificates(text).flatMap((certPem) => {
    const ca = tryParseCa(certPem);
    return ca === null || ca.clusterId !== currentCa.clusterId || ca.fingerprint === currentCa.fingerprint ? [] : [ca];
  });
  if (others.length === 0) return { pem: currentCa.certPem, fingerprints: [currentCa.fingerprint], file: certFile };
  const all = [currentCa, ...others];
  return {
    pem: all.map(({ certPem }) => certPem).join(''),
    fingerprints: all.map(({ fingerprint }) => fingerprint),
    file: trustFile(certFile),
  };
};

/** Returns true if the trust file exists, which is the case only during a CA rotation. */
export const hasTrustFile = async (certFile: string): Promise<boolean> =>
  (await readFileIfExists(trustFile(certFile))) !== null;

/**
 * Sets the CAs that the replica trusts after its next start. `pems` must include the current CA, because etcd reads
 * only this file. Null removes the file, so that only the current CA is trusted.
 */
export const writeTrust = async (certFile: string, pems: readonly string[] | null): Promise<void> => {
  if (pems === null) return removeFile(trustFile(certFile));
  const text = pems.join('');
  if ((await readFileIfExists(trustFile(certFile))) !== text) await writeFileAtomic(trustFile(certFile), text);
};

/** Returns the fingerprints of this cluster's former CAs. */
export const readFormerCas = async (certFile: string): Promise<readonly string[]> =>
  ((await readFileIfExists(formerFile(certFile))) ?? '')
    .split('\n')
    .filter((line) => /^sha256:[0-9a-f]{64}$/.test(line));

/** Adds fingerprints to the list of former CAs. Fingerprints that are already listed are skipped. */
export const addFormerCas = async (certFile: string, fingerprints: readonly string[]): Promise<void> => {
  const listed = await readFormerCas(certFile);
  const added = fingerprints.filter((fingerprint) => !listed.includes(fingerprint));
  if (added.length > 0) await writeFileAtomic(formerFile(certFile), `${[...listed, ...added].join('\n')}\n`);
};

/** Calls `identifyPeer` with each CA in a PEM bundle, and returns the first identity found, or null. */
export const identifyPeerWithTrustBundle = (
  certificate: X509Certificate | Chain,
  trustPem: string,
): PeerIdentity | null => {
  for (const caCertPem of splitPemCertificates(trustPem)) {
    const peer = identifyPeer(certificate, caCertPem);
    if (peer !== null) return peer;
  }
  return null;
};

const tryParseCa = (certPem: string): ClusterCa | null =>
  tryOrNull(() => parseClusterCa({ certPem: new X509Certificate(certPem).toString(), keyPem: null }));
