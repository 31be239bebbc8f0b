/**
 * Issues and renews the leaf certificates of a replica on disk: `peer` (etcd peer connections), `replica` (requests to
 * other replicas) and `server` (the replica listener).
 *
 * Each file contains the leaf followed by its issuing CA. `replica.crt` and `server.crt` also contain the cluster CA,
 * so that a client that knows only the CA fingerprint can verify the chain.
 *
 * etcd and Node.js pick up the files again for new handshakes, so a renewed certificate keeps its key. If both files
 * changed, connections would fail between the two writes.
 */
import { X509Certificate } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { renewsAtMs } from '@quorate/core/cluster/certificate-lifetime';
import { AppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import { matchesPrivateKey } from './ca';
import { canonicalHost } from './certificate-builder';
import { identifyPeer, parseChain } from './chain';
import { generateKey, isP256Key, type KeyPair, toPublicKeyPem } from './keys';
import { createIssuer, getSubjectAltHosts, type Issuer } from './leaf';
import type { CertKind, ClusterCa, LeafSubject } from './types';

const KINDS = ['peer', 'replica', 'server'] as const satisfies readonly CertKind[];

export type LeafFile = { readonly certFile: string; readonly keyFile: string };
export type LeafFiles = Readonly<Record<CertKind, LeafFile>>;

export type EnsureLeavesOptions = {
  readonly dir: string;
  readonly ca: ClusterCa;
  readonly clusterId: string;
  readonly generation: number;
  readonly memberName: string;
  /** The DNS names and IP addresses of this replica. */
  readonly hosts: readonly string[];
  /** The age at which certificates from an issuing CA are reissued with a new issuing CA. Default: one month. */
  readonly rotateEveryMs?: number;
  /** Returns the time in Unix milliseconds. Default: `Date.now`. */
  readonly now?: () => number;
};

/** The condition of a leaf on disk. A `stale` leaf still works but should be renewed. */
type Verdict = { readonly state: 'fresh' } | { readonly state: 'stale' | 'unusable'; readonly reason: string };

/** Returns the paths of a replica's leaf certificates and keys in a PKI directory. */
export const leafFiles = (dir: string): LeafFiles => {
  const pair = (kind: CertKind): LeafFile => ({
    certFile: join(dir, `${kind}.crt`),
    keyFile: join(dir, `${kind}.key`),
  });
  return { peer: pair('peer'), replica: pair('replica'), server: pair('server') };
};

/**
 * Ensures that all three leaves exist and are current.
 *
 * With the CA key, a leaf is reissued if it is missing, belongs to another CA, generation or name, lacks one of the
 * hosts, or is due for renewal (`renewsAtMs`). Without the CA key, leaves that are still usable are kept.
 *
 * @returns The file paths, and in `issued` the kinds that this call issued.
 * @throws AppError `CERT_INVALID`, with `data.file`, if a leaf is unusable and the CA key is missing.
 */
export const ensureLeaves = async (
  options: EnsureLeavesOptions,
): Promise<LeafFiles & { readonly issued: readonly CertKind[] }> => {
  const files = leafFiles(options.dir);
  const nowMs = (options.now ?? Date.now)();
  const issued: CertKind[] = [];
  let issue: Issuer | null = null;
  await mkdir(options.dir, { recursive: true, mode: 0o700 });
  for (const kind of KINDS) {
    const existing = await readPair(files[kind]);
    const verdict = evaluateLeaf(existing, { ...options, kind }, nowMs);
    if (verdict.state === 'fresh' || (verdict.state === 'stale' && options.ca.keyPem === null)) continue;
    if (options.ca.keyPem === null) throw unusableLeafError(files[kind].certFile, verdict.reason);
    const key = reusableKey(existing.keyPem) ?? (await generateKey());
    issue ??= await createIssuer(options.ca, { memberName: options.memberName, nowMs });
    const certPem = await issue({ ...options, kind, nowMs }, key.publicKeyPem);
    await writePair(files[kind], { kind, certPem, keyPem: key.keyPem, caCertPem: options.ca.certPem });
    issued.push(kind);
  }
  return { ...files, issued };
};

/** Returns the expiry time of each certificate in a PKI directory. Missing and unparsable files are omitted. */
export const leafExpiry = async (dir: string): Promise<{ readonly file: string; readonly notAfter: Date }[]> => {
  const expiries: { file: string; notAfter: Date }[] = [];
  for (const name of [...KINDS.map((kind) => `${kind}.crt`), 'client-ca.crt', 'client-server.crt', 'client.crt']) {
    const certificate = toCertificate(await readFileIfExists(join(dir, name)));
    if (certificate !== null) expiries.push({ file: join(dir, name), notAfter: new Date(certificate.validTo) });
  }
  return expiries;
};

type Pair = { readonly certPem: string | null; readonly keyPem: string | null };

const readPair = async (file: LeafFile): Promise<Pair> => ({
  certPem: await readFileIfExists(file.certFile),
  keyPem: await readFileIfExists(file.keyFile),
});

const writePair = async (
  file: LeafFile,
  leaf: { kind: CertKind; certPem: string; keyPem: string; caCertPem: string },
): Promise<void> => {
  await writeFileAtomic(file.keyFile, leaf.keyPem);
  await writeFileAtomic(
    file.certFile,
    leaf.kind === 'peer' ? leaf.certPem : leaf.certPem + new X509Certificate(leaf.caCertPem).toString(),
  );
};

const evaluateLeaf = (
  pair: Pair,
  options: LeafSubject & Pick<EnsureLeavesOptions, 'ca' | 'rotateEveryMs'>,
  nowMs: number,
): Verdict => {
  const chain = parseChain(pair.certPem ?? '');
  const [certificate = null] = chain;
  if (certificate === null || pair.keyPem === null) return { state: 'unusable', reason: 'is missing or unreadable' };
  if (!matchesPrivateKey(certificate, pair.keyPem)) return { state: 'unusable', reason: 'does not match its key' };
  const identity = identifyPeer(chain, options.ca.certPem, nowMs);
  if (identity === null)
    return { state: 'unusable', reason: 'is expired, not valid yet, or not signed by the cluster CA' };
  if (
    identity.kind !== options.kind ||
    identity.generation !== options.generation ||
    identity.memberName !== options.memberName
  )
    return {
      state: 'unusable',
      reason: `was issued for ${identity.kind} ${identity.memberName} in generation ${identity.generation}`,
    };
  if (!getSubjectAltHosts(options).every((host) => coversHost(certificate, host)))
    return { state: 'stale', reason: 'does not include all addresses of this replica' };
  if (nowMs > renewsAtMs({ from: certificate.validFrom, to: certificate.validTo }, options.rotateEveryMs))
    return { state: 'stale', reason: 'expires soon' };
  return { state: 'fresh' };
};

const coversHost = (certificate: X509Certificate, host: string): boolean => {
  const name = canonicalHost(host);
  return (
    (isIP(name) === 0
      ? certificate.checkHost(name, { subject: 'never', wildcards: false })
      : certificate.checkIP(name)) !== undefined
  );
};

const toCertificate = (pem: string | null): X509Certificate | null =>
  tryOrNull(() => (pem === null ? null : new X509Certificate(pem)));

/** Returns the existing key if it can be used for the new certificate, or null if a new key is needed. */
const reusableKey = (keyPem: string | null): KeyPair | null =>
  keyPem !== null && isP256Key(keyPem) ? { keyPem, publicKeyPem: toPublicKeyPem(keyPem) } : null;

const unusableLeafError = (file: string, reason: string): AppError =>
  new AppError('CERT_INVALID', {
    message: `${file} ${reason}, and this replica has no CA key to reissue it`,
    hint: 'Join this replica to the cluster again with "quorated join … --force".',
    data: { file },
  });
