/**
 * Which CAs of the cluster a replica trusts: its own, and beside it a second one while one replaces the other. And which came before: their
 * fingerprints stay known, so that data of that time are still ours.
 *
 * `trusted-cas.crt` is there only during a rotation; etcd and the listeners read it when they start. `former-cas` holds one fingerprint a line.
 */
import { X509Certificate } from 'node:crypto';
import { dirname, join } from 'node:path';
import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { ClusterCa, PeerIdentity } from './api';
import { parseClusterCa } from './ca';
import type { CaFiles } from './ca-files';
import { type Chain, certificatesIn, identifyPeer } from './chain';

/** Certificates of CAs, one behind the other. */
export type CaTrust = {
  /** For TLS; the own CA first. */
  readonly pem: string;
  readonly fingerprints: readonly string[];
  /** For etcd: the file that holds just these. */
  readonly file: string;
};

const trustFile = (certFile: string): string => join(dirname(certFile), 'trusted-cas.crt');
const formerFile = (certFile: string): string => join(dirname(certFile), 'former-cas');
/** Where the CA waits that is to replace the present one. */
export const nextCaFiles = (certFile: string): CaFiles => ({
  certFile: join(dirname(certFile), 'next-ca.crt'),
  keyFile: join(dirname(certFile), 'next-ca.key'),
});

/** Whom a start now would trust: the own CA, and those of the same cluster in the file. What cannot be read there counts as absent. */
export const readTrust = async (
  certFile: string,
  own: Pick<ClusterCa, 'certPem' | 'fingerprint' | 'clusterId'>,
): Promise<CaTrust> => {
  const text = (await readFileIfExists(trustFile(certFile))) ?? '';
  const others = certificatesIn(text).flatMap((certPem) => {
    const ca = parsed(certPem);
    return ca === null || ca.clusterId !== own.clusterId || ca.fingerprint === own.fingerprint ? [] : [ca];
  });
  if (others.length === 0) return { pem: own.certPem, fingerprints: [own.fingerprint], file: certFile };
  const all = [own, ...others];
  return {
    pem: all.map(({ certPem }) => certPem).join(''),
    fingerprints: all.map(({ fingerprint }) => fingerprint),
    file: trustFile(certFile),
  };
};

/** Whether anything is said of other CAs than the own one. */
export const hasTrust = async (certFile: string): Promise<boolean> =>
  (await readFileIfExists(trustFile(certFile))) !== null;

/** What the next start trusts beside its own CA; the file holds all of them, for etcd reads nothing else. Null: nothing beside it. */
export const writeTrust = async (certFile: string, pems: readonly string[] | null): Promise<void> => {
  if (pems === null) return removeFile(trustFile(certFile));
  const text = pems.join('');
  if ((await readFileIfExists(trustFile(certFile))) !== text) await writeFileAtomic(trustFile(certFile), text);
};

/** Fingerprints of the CAs that this cluster had before. */
export const readFormerCas = async (certFile: string): Promise<readonly string[]> =>
  ((await readFileIfExists(formerFile(certFile))) ?? '')
    .split('\n')
    .filter((line) => /^sha256:[0-9a-f]{64}$/.test(line));

export const addFormerCas = async (certFile: string, fingerprints: readonly string[]): Promise<void> => {
  const known = await readFormerCas(certFile);
  const added = fingerprints.filter((fingerprint) => !known.includes(fingerprint));
  if (added.length > 0) await writeFileAtomic(formerFile(certFile), `${[...known, ...added].join('\n')}\n`);
};

/** As `identifyPeer`, for any of several CAs. */
export const identifyByAny = (certificate: X509Certificate | Chain, trustPem: string): PeerIdentity | null => {
  for (const caCertPem of certificatesIn(trustPem)) {
    const peer = identifyPeer(certificate, caCertPem);
    if (peer !== null) return peer;
  }
  return null;
};

const parsed = (certPem: string): ClusterCa | null => {
  try {
    return parseClusterCa({ certPem: new X509Certificate(certPem).toString(), keyPem: null });
  } catch {
    return null;
  }
};
