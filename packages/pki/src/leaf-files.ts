/**
 * The leaves of a replica on disk: peer (etcd), replica (client of other replicas) and server (replica listener).
 *
 * Each carries its issuing CA behind the leaf; `replica.crt` and `server.crt` the CA of the cluster too, so that whoever knows only its fingerprint can see it. etcd and
 * Node read leaf files anew at each handshake, so a renewed certificate keeps its key: a pair that changes in two steps would
 * refuse connections in between. Keys are replaced only where nobody reads them yet: before etcd and the listeners start.
 */
import { X509Certificate } from 'node:crypto';
import { mkdir } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { renewsAtMs } from '@quorate/core/cluster/certificate-life';
import { AppError } from '@quorate/core/errors/app-error';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { CertKind, ClusterCa, LeafSubject } from './api';
import { ownsKey } from './ca';
import { canonicalHost } from './certificate-builder';
import { chainIn, identifyPeer } from './chain';
import { generateKey, isFitForLeaf, type KeyPair, keyTypeOf, publicKeyOf } from './keys';
import { createIssuer, hostsOf, type Issuer, leafKeyType } from './leaf';

const KINDS = ['peer', 'replica', 'server'] as const satisfies readonly CertKind[];

export type LeafFile = { readonly certFile: string; readonly keyFile: string };
export type LeafFiles = Readonly<Record<CertKind, LeafFile>>;

export type EnsureLeaves = {
  readonly dir: string;
  readonly ca: ClusterCa;
  readonly clusterId: string;
  readonly generation: number;
  readonly memberName: string;
  /** Own addresses: DNS names and IPs. */
  readonly hosts: readonly string[];
  /** Nobody reads the files yet: keys of another type than the CA's are replaced, as after a CA of RSA gave way to one of P-256. Default false. */
  readonly replaceKeys?: boolean;
  /** After how long those of an issuing CA get another one. Default a month. */
  readonly rotateEveryMs?: number;
  /** Wall clock in milliseconds; default the system's. */
  readonly now?: () => number;
};

/** What is wrong with a leaf on disk. `stale`: it works but should be renewed. */
type Verdict = { readonly state: 'fresh' } | { readonly state: 'stale' | 'unusable'; readonly why: string };

/** Where the leaves of a replica live. */
export const leafFiles = (dir: string): LeafFiles => {
  const pair = (kind: CertKind): LeafFile => ({
    certFile: join(dir, `${kind}.crt`),
    keyFile: join(dir, `${kind}.key`),
  });
  return { peer: pair('peer'), replica: pair('replica'), server: pair('server') };
};

/**
 * Makes sure that all three leaves are there and good. With the CA key, those that are missing, of another CA, generation or name,
 * without one of the hosts, or due (`renewsAtMs`) are issued anew; without it, usable ones are left alone.
 * Throws CERT_INVALID (data.file) for an unusable one that cannot be replaced here.
 */
export const ensureLeaves = async (
  wanted: EnsureLeaves,
): Promise<LeafFiles & { readonly issued: readonly CertKind[] }> => {
  const files = leafFiles(wanted.dir);
  const nowMs = (wanted.now ?? Date.now)();
  const issued: CertKind[] = [];
  let issue: Issuer | null = null;
  await mkdir(wanted.dir, { recursive: true, mode: 0o700 });
  for (const kind of KINDS) {
    const found = await readPair(files[kind]);
    const verdict = judge(found, { ...wanted, kind }, nowMs);
    if (verdict.state === 'fresh' || (verdict.state === 'stale' && wanted.ca.keyPem === null)) continue;
    if (wanted.ca.keyPem === null) throw unusable(files[kind].certFile, verdict.why);
    const key = reusableKey(found.keyPem, wanted) ?? (await generateKey(leafKeyType(wanted.ca.certPem)));
    issue ??= await createIssuer(wanted.ca, { memberName: wanted.memberName, nowMs });
    const certPem = await issue({ ...wanted, kind, nowMs }, key.publicKeyPem);
    await writePair(files[kind], { kind, certPem, keyPem: key.keyPem, caCertPem: wanted.ca.certPem });
    issued.push(kind);
  }
  return { ...files, issued };
};

/** When each leaf in the directory ends; files that are missing or unreadable are left out. */
export const leafExpiry = async (dir: string): Promise<{ readonly file: string; readonly notAfter: Date }[]> => {
  const found: { file: string; notAfter: Date }[] = [];
  for (const name of [...KINDS.map((kind) => `${kind}.crt`), 'client-ca.crt', 'client-server.crt', 'client.crt']) {
    const certificate = toCertificate(await readFileIfExists(join(dir, name)));
    if (certificate !== null) found.push({ file: join(dir, name), notAfter: new Date(certificate.validTo) });
  }
  return found;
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

const judge = (
  pair: Pair,
  wanted: LeafSubject & Pick<EnsureLeaves, 'ca' | 'replaceKeys' | 'rotateEveryMs'>,
  nowMs: number,
): Verdict => {
  const chain = chainIn(pair.certPem ?? '');
  const [certificate = null] = chain;
  if (certificate === null || pair.keyPem === null) return { state: 'unusable', why: 'is missing or unreadable' };
  if (!ownsKey(certificate, pair.keyPem)) return { state: 'unusable', why: 'does not match its key' };
  const identity = identifyPeer(chain, wanted.ca.certPem, nowMs);
  if (identity === null)
    return { state: 'unusable', why: 'is expired, not valid yet, or not signed by the cluster CA' };
  if (
    identity.kind !== wanted.kind ||
    identity.generation !== wanted.generation ||
    identity.memberName !== wanted.memberName
  )
    return {
      state: 'unusable',
      why: `was issued for ${identity.kind} ${identity.memberName} in generation ${identity.generation}`,
    };
  if (!hostsOf(wanted).every((host) => covers(certificate, host)))
    return { state: 'stale', why: 'does not include all addresses of this replica' };
  if (reusableKey(pair.keyPem, wanted) === null) return { state: 'stale', why: 'has a different key type than the CA' };
  if (nowMs > renewsAtMs({ from: certificate.validFrom, to: certificate.validTo }, wanted.rotateEveryMs))
    return { state: 'stale', why: 'expires soon' };
  return { state: 'fresh' };
};

const covers = (certificate: X509Certificate, host: string): boolean => {
  const name = canonicalHost(host);
  return (
    (isIP(name) === 0
      ? certificate.checkHost(name, { subject: 'never', wildcards: false })
      : certificate.checkIP(name)) !== undefined
  );
};

const toCertificate = (pem: string | null): X509Certificate | null => {
  try {
    return pem === null ? null : new X509Certificate(pem);
  } catch {
    return null;
  }
};

/** The key that is there, if a certificate may have it; null when it needs another. */
const reusableKey = (
  keyPem: string | null,
  { ca, replaceKeys = false }: Pick<EnsureLeaves, 'ca' | 'replaceKeys'>,
): KeyPair | null => {
  if (keyPem === null || !isFitForLeaf(keyPem) || (replaceKeys && keyTypeOf(keyPem) !== leafKeyType(ca.certPem)))
    return null;
  return { keyPem, publicKeyPem: publicKeyOf(keyPem) };
};

const unusable = (file: string, why: string): AppError =>
  new AppError('CERT_INVALID', {
    message: `${file} ${why}, and this replica has no CA key to reissue it`,
    hint: 'Join this replica to the cluster again with "quorated join … --force".',
    data: { file },
  });
