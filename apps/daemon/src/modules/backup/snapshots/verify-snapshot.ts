/**
 * Proves a snapshot: looks at the file, restores it into a throwaway etcd, and compares what is in there with what the manifest says. Every check tells
 * what it found; only what hinders the checking itself (no room, no etcdutl, stopped) is thrown, for that says nothing about the snapshot.
 */
import { join } from 'node:path';
import { encodingWords } from '@quorate/core/backup/encoding-words';
import type { Manifest } from '@quorate/core/backup/manifest';
import { verificationNameOf } from '@quorate/core/backup/snapshot-name';
import { isVerified, type Verification, withoutKinds } from '@quorate/core/backup/verification';
import { isAppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import { formatBytes, formatElapsed, pluralize } from '@quorate/core/text/format';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { OpenedSnapshot, OpenSnapshot } from '@quorate/etcd/snapshot-api';
import type { OpenFileKey } from '@quorate/etcd/snapshot-codec';
import { inspectStored, type StoredSnapshot } from '@quorate/etcd/stored-snapshot';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { readAhead } from '@quorate/kit/read-ahead';
import type { ClusterKey } from '@quorate/pki/seal';
import { countFamilies, countKinds, OTHER_FAMILY } from '../../../platform/store/key-families';
import type { RecordCheck } from '../../../platform/store/record-decoders';
import { walkRecords } from '../../../platform/store/walk-records';
import { readCaRow } from '../../cluster/certificates/ca-store';
import { readRestored } from '../../cluster/supervisor/after-restore';
import type { MountGuard } from './policy-here';
import { isSignedBy, readManifestBeside } from './snapshot-dir';
import type { BackupsStore } from './store';

type Check = Verification['checks'][number];
export type CheckResult = Check & { readonly tookMs: number };

export type VerifyDeps = {
  /** For a file whose footer is good. */
  readonly open: OpenSnapshot;
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  /** For a file that is encrypted. */
  readonly keys: OpenFileKey;
  /** Null: signatures cannot be compared here. */
  readonly clusterKey: Pick<ClusterKey, 'deriveKey' | 'former' | 'keyId'> | null;
  /** Of this cluster; null: not known. */
  readonly clusterId: string | null;
  /** The replica, or whoever does it. */
  readonly by: string;
  readonly formProblemOf: RecordCheck;
};
type VerifyHooks = {
  readonly onCheck?: (result: CheckResult) => void;
  readonly onProgress?: (at: { readonly percent: number; readonly words: string }) => void;
};

/** Throws NOT_FOUND, CLUSTER_KEY_MISSING, NO_SPACE, ETCD_NOT_FOUND, ETCD_START_FAILED, FILE_PERMISSION_DENIED, TIMEOUT, or the signal's reason. */
export const verifySnapshot = async (
  deps: VerifyDeps,
  file: string,
  options: VerifyHooks & { readonly signal: AbortSignal },
): Promise<Verification> => {
  const run = startRun(deps, options);
  options.onProgress?.({ percent: 0, words: 'reading and test-restoring the backup' });
  // Both at once: either takes one processor, and nearly every file is whole.
  const opening = startOpening(deps, file, options.signal);
  const end = (found: Verification['found'], restoreMs: number | null): Verification => {
    const checks = run.results.map(({ check, outcome, detail }) => ({ check, outcome, detail }));
    return { v: 1, atMs: deps.clock.now(), by: deps.by, checks, found, restoreMs };
  };
  try {
    const { manifest, signature } = await checkFile(run, deps, { file, signal: options.signal });
    const isSigned = signature.outcome !== 'failed';
    if (isSigned) run.add('signature', signature);
    // What is not whole, or is another file, need not be restored.
    if (run.hasFailed()) return end(null, null);
    options.onProgress?.({ percent: 40, words: 'test-restoring the backup' });
    const opened = await run.measure('restore', () => openOrTell(opening.opened));
    // The data say which key it was signed with: another one proves nothing against it.
    if (!isSigned) run.add('signature', (opened && (await otherKeyFinding(deps, opened, options.signal))) ?? signature);
    if (opened === null || run.hasFailed()) return end(null, null);
    return end(
      await checkData(run, { opened, manifest, options, formProblemOf: deps.formProblemOf }),
      Math.round(opened.restoreMs),
    );
  } finally {
    await opening.close();
  }
};

/** Opens the file; `close` ends that, or what came of it. */
const startOpening = ({ open }: VerifyDeps, file: string, signal: AbortSignal) => {
  const closing = new AbortController();
  const opened = open(file, AbortSignal.any([signal, closing.signal]));
  opened.catch(() => undefined);
  return {
    opened,
    close: async (): Promise<void> => {
      closing.abort();
      await opened.then(
        (snapshot) => snapshot.close(),
        () => undefined,
      );
    },
  };
};

type Run = ReturnType<typeof startRun>;

const startRun = ({ clock }: VerifyDeps, { onCheck }: VerifyHooks) => {
  const results: CheckResult[] = [];
  const add = (check: Check['check'], finding: Finding, tookMs: number): void => {
    const result = { check, ...finding, tookMs };
    results.push(result);
    onCheck?.(result);
  };
  return {
    results,
    add: (check: Check['check'], finding: Finding, tookMs = 0) => add(check, finding, tookMs),
    /** Does what the check needs, and times it. */
    measure: async <T>(
      check: Check['check'],
      look: () => Promise<{ readonly finding: Finding; readonly value: T }>,
    ): Promise<T> => {
      const startedAt = clock.monotonic();
      const { finding, value } = await look();
      add(check, finding, clock.monotonic() - startedAt);
      return value;
    },
    hasFailed: () => results.some(({ outcome }) => outcome === 'failed'),
  };
};

type Checked = { readonly manifest: Manifest | null /** To be told yet. */; readonly signature: Finding };

/** Decoding, footer, digest and manifest. Resolves to the manifest that the rest is compared with, and what its signature says. */
const checkFile = async (
  run: Run,
  deps: VerifyDeps,
  { file, signal }: { readonly file: string; readonly signal: AbortSignal },
): Promise<Checked> => {
  const beside = await readManifestBeside(file);
  const manifest = beside.kind === 'found' ? beside.manifest : null;
  const startedAt = deps.clock.monotonic();
  const whole = await inspectStored(file, deps.keys, signal);
  const tookMs = deps.clock.monotonic() - startedAt;
  const decoded = decodeFinding(whole);
  if (decoded !== null) run.add('decode', decoded, tookMs);
  // What cannot be decoded has no footer to look at.
  if (whole.undecodable === null) run.add('footer', footerFinding(whole), decoded === null ? tookMs : 0);
  run.add('sha256', compareSha256(whole, manifest));
  run.add('manifest', manifestFindings[beside.kind]);
  return { manifest, signature: signatureFinding(deps, manifest) };
};

/** Null: it was to be signed with a key that is at hand. */
const otherKeyFinding = async (
  { clusterKey }: VerifyDeps,
  { client }: OpenedSnapshot,
  signal: AbortSignal,
): Promise<Finding | null> => {
  const { clusterKeyId } = await readRestored(client, signal).catch(() => ({ clusterKeyId: null }));
  const held = clusterKey === null ? [] : [clusterKey, ...(clusterKey.former ?? [])].map(({ keyId }) => keyId);
  if (clusterKeyId === null || held.includes(clusterKeyId)) return null;
  return {
    outcome: 'skipped',
    detail: `the signature cannot be verified: the manifest was signed with cluster key ${clusterKeyId}, but this host has ${held.join(', ')}`,
  };
};

const manifestFindings = {
  found: { outcome: 'passed', detail: 'the manifest is present and readable' },
  none: {
    outcome: 'skipped',
    detail: 'no manifest was found: the snapshot was not created by Quorate, or was copied without its manifest',
  },
  unreadable: { outcome: 'failed', detail: 'the manifest is present but cannot be read' },
} as const satisfies Record<string, Finding>;

const signatureFinding = ({ clusterKey, clusterId }: VerifyDeps, manifest: Manifest | null): Finding => {
  if (manifest === null) return { outcome: 'skipped', detail: 'the snapshot has no manifest' };
  if (manifest.cluster === null) return { outcome: 'skipped', detail: 'the snapshot was not created by Quorate' };
  if (clusterId !== null && clusterId !== manifest.cluster.clusterId)
    return {
      outcome: 'skipped',
      detail: `the signature cannot be verified, because the backup belongs to another cluster (${manifest.cluster.clusterId})`,
    };
  if (manifest.signature === null)
    return {
      outcome: 'skipped',
      detail: 'the manifest is unsigned, because the cluster key was unavailable when the backup was created',
    };
  if (clusterKey === null)
    return { outcome: 'skipped', detail: 'the signature cannot be verified, because the cluster key is unavailable' };
  return isSignedBy(manifest, clusterKey)
    ? { outcome: 'passed', detail: 'the manifest was signed by this cluster' }
    : { outcome: 'failed', detail: 'the manifest was not signed by this cluster, or was modified after signing' };
};

const openOrTell = async (
  opened: Promise<OpenedSnapshot>,
): Promise<{ finding: Finding; value: OpenedSnapshot | null }> => {
  try {
    const value = await opened;
    return {
      finding: {
        outcome: 'passed',
        detail: `the snapshot was restored into a temporary etcd in ${formatElapsed(value.restoreMs)}`,
      },
      value,
    };
  } catch (error) {
    if (!isAppError(error, 'SNAPSHOT_CORRUPT')) throw error;
    return { finding: { outcome: 'failed', detail: error.message }, value: null };
  }
};

type Data = {
  readonly formProblemOf: RecordCheck;
  readonly opened: OpenedSnapshot;
  readonly manifest: Manifest | null;
  readonly options: VerifyHooks & { readonly signal: AbortSignal };
};

/** What is in it: revision, records by kind, CA, and every record of ours. */
const checkData = async (
  run: Run,
  { opened, manifest, options, formProblemOf }: Data,
): Promise<NonNullable<Verification['found']>> => {
  const { client } = opened;
  const { signal, onProgress } = options;
  // At once: leases in the data may end soon, and what hangs on them goes then. As of this revision it stays.
  const status = await client.status({ signal });
  const { revision } = status;
  run.add('revision', compareRevision(revision, manifest));
  const counted = await run.measure('keys', async () => {
    const now = await countFamilies(client, { revision, signal });
    const at = manifest?.revision == null ? null : BigInt(manifest.revision);
    // What was counted at a revision that is not in it cannot be counted again.
    const then =
      at === null || at > revision ? null : await countFamilies(client, { revision: at, signal }).catch(compacted);
    return { finding: compareKeys({ now: now.keys, then: then?.keys ?? null }, manifest), value: now.keys };
  });
  const caFingerprint = await run.measure('ca', async () => {
    const row = await readCaRow(client, signal).catch((error: unknown) => {
      if (isAppError(error, 'RECORD_UNREADABLE')) return 'unreadable' as const;
      throw error;
    });
    return { finding: compareCa(row, manifest), value: row === null || row === 'unreadable' ? null : row.fingerprint };
  });
  const total = Object.values(counted).reduce((sum, count) => sum + count, 0) - (counted[OTHER_FAMILY] ?? 0);
  await run.measure('records', async () => {
    const finding = await readRecords(client, {
      formProblemOf,
      revision,
      signal,
      onRead: (read) =>
        onProgress?.({ percent: 60 + (40 * read) / Math.max(total, 1), words: `reading records: ${read} of ${total}` }),
    });
    return { finding, value: null };
  });
  const kinds = Object.fromEntries(await countKinds(client, revision, signal));
  return {
    revision: String(revision),
    keys: { ...counted },
    kinds,
    caFingerprint,
    dbSizeBytes: Number(status.dbSizeBytes),
  };
};

/** The revision at which the manifest counted is gone from the history: nothing can be compared with it. */
const compacted = (error: unknown): null => {
  if (isEtcdFailure(error, 'compacted')) return null;
  throw error;
};

type Finding = Omit<Verification['checks'][number], 'check'>;
type Counts = Readonly<Record<string, number>>;

const NO_MANIFEST: Finding = { outcome: 'skipped', detail: 'there is no manifest to compare with' };

/** Null: it lies there as etcd wrote it. */
export const decodeFinding = ({ encoding, undecodable, sizeBytes }: StoredSnapshot): Finding | null => {
  if (undecodable !== null) return { outcome: 'failed', detail: undecodable.message };
  if (encoding === null) return null;
  return {
    outcome: 'passed',
    detail: `${encodingWords(encoding)}: ${formatBytes(sizeBytes)} stored, ${formatBytes(encoding.plainSizeBytes)} decoded`,
  };
};

export const footerFinding = ({ problem, sizeBytes, encoding }: StoredSnapshot): Finding =>
  problem === null
    ? {
        outcome: 'passed',
        detail: `the snapshot's embedded SHA-256 checksum is valid (${formatBytes(encoding?.plainSizeBytes ?? sizeBytes)})`,
      }
    : { outcome: 'failed', detail: problem };

export const compareSha256 = (
  file: Pick<StoredSnapshot, 'sha256' | 'sizeBytes' | 'encoding'>,
  manifest: Manifest | null,
): Finding => {
  if (manifest === null)
    return { outcome: 'skipped', detail: `the file's SHA-256 is ${file.sha256}; there is no manifest to compare with` };
  const held = manifest.encoding?.plainSha256;
  if (
    file.sha256 === manifest.sha256 &&
    file.encoding !== null &&
    held !== undefined &&
    held !== file.encoding.plainSha256
  )
    return {
      outcome: 'failed',
      detail: `the decoded snapshot has SHA-256 ${file.encoding.plainSha256}, but the manifest specifies ${held}`,
    };
  if (file.sha256 === manifest.sha256) return { outcome: 'passed', detail: "the file's SHA-256 matches the manifest" };
  const sizes =
    file.sizeBytes === manifest.sizeBytes
      ? ''
      : `; the file size is ${file.sizeBytes} bytes instead of ${manifest.sizeBytes}`;
  return {
    outcome: 'failed',
    detail: `the file has SHA-256 ${file.sha256}, but the manifest specifies ${manifest.sha256}${sizes}`,
  };
};

/** Writes may have come between the asking and the first byte: it may be later, never earlier. */
export const compareRevision = (found: bigint, manifest: Manifest | null): Finding => {
  if (manifest === null || manifest.revision === null)
    return { ...NO_MANIFEST, detail: `the snapshot is at revision ${found}; the expected revision is unknown` };
  if (found >= BigInt(manifest.revision)) return { outcome: 'passed', detail: `the snapshot is at revision ${found}` };
  return {
    outcome: 'failed',
    detail: `the snapshot ends at revision ${found}, but the cluster was at revision ${manifest.revision} when the backup was created`,
  };
};

/** `then`: as of the revision of the manifest; null: that is not in the history. */
export const compareKeys = (
  { now, then }: { readonly now: Counts; readonly then: Counts | null },
  manifest: Manifest | null,
): Finding => {
  const total = Object.values(now).reduce((sum, count) => sum + count, 0);
  if (manifest === null || manifest.keys === null)
    return {
      ...NO_MANIFEST,
      detail: `the snapshot contains ${pluralize(total, 'record')}; the expected count is unknown`,
    };
  if (then === null)
    return {
      outcome: 'skipped',
      detail: `the snapshot contains ${pluralize(total, 'record')}; the count cannot be compared, because the manifest's revision was compacted`,
    };
  const differing = [...new Set([...Object.keys(then), ...Object.keys(manifest.keys)])]
    .toSorted()
    .filter((family) => (then[family] ?? 0) !== (manifest.keys?.[family] ?? 0));
  if (differing.length === 0)
    return {
      outcome: 'passed',
      detail: `${pluralize(total, 'record')} of ${pluralize(Object.keys(now).length, 'type')}`,
    };
  const words = differing.map((family) => `${family} ${then[family] ?? 0} instead of ${manifest.keys?.[family] ?? 0}`);
  return { outcome: 'failed', detail: `the record counts do not match the manifest: ${words.join(', ')}` };
};

export const compareCa = (
  row: { readonly fingerprint: string } | 'unreadable' | null,
  manifest: Manifest | null,
): Finding => {
  if (row === 'unreadable')
    return { outcome: 'failed', detail: 'the cluster CA record in the snapshot cannot be read' };
  const expected = manifest?.cluster?.caFingerprint ?? null;
  if (expected === null)
    return {
      outcome: 'skipped',
      detail:
        row === null
          ? 'the snapshot contains no cluster CA, so it is not from a Quorate cluster'
          : `the snapshot contains CA ${row.fingerprint}; the expected CA is unknown`,
    };
  if (row === null)
    return {
      outcome: 'failed',
      detail: `the snapshot contains no cluster CA record, but the manifest specifies CA ${expected}`,
    };
  if (row.fingerprint === expected) return { outcome: 'passed', detail: row.fingerprint };
  return {
    outcome: 'failed',
    detail: `the snapshot contains CA ${row.fingerprint}, but the manifest specifies ${expected}`,
  };
};

/** So many are looked at before others get a turn. */
const SLICE = 200;
const NAMED = 3;

type Reading = {
  readonly formProblemOf: RecordCheck;
  readonly revision: bigint;
  readonly signal: AbortSignal;
  readonly onRead: (count: number) => void;
};

/** Whether this version can read every record. Only those of Quorate: of others no form is known, and etcd has read each of them when it started on the data. */
const readRecords = async (
  etcd: OpenedSnapshot['client'],
  { formProblemOf, revision, signal, onRead }: Reading,
): Promise<Finding> => {
  let read = 0;
  let broken = 0;
  const named: string[] = [];
  for await (const page of readAhead(walkRecords(etcd, { prefix: '', revision, withoutOthers: true }, signal))) {
    for (const [at, kv] of page.entries()) {
      if (at % SLICE === SLICE - 1) await new Promise(setImmediate);
      if (formProblemOf(kv) === null) continue;
      broken += 1;
      if (named.length < NAMED) named.push(kv.key);
    }
    read += page.length;
    onRead(read);
  }
  if (broken === 0)
    return {
      outcome: 'passed',
      detail:
        read === 0 ? 'the snapshot contains no Quorate records' : `all Quorate records are readable (${read} checked)`,
    };
  return {
    outcome: 'failed',
    detail: `invalid format in ${broken} of ${pluralize(read, 'record')}: ${named.join(', ')}${broken > named.length ? ' …' : ''}`,
  };
};

type VerifyHeldDeps = MountGuard & {
  readonly dir: string;
  readonly replica: string;
  /** Asked each time: the cluster key may come later. */
  readonly verify: () => VerifyDeps;
  readonly store: Pick<BackupsStore, 'change'>;
  readonly recordEvent: RecordEvent;
  readonly logger: Pick<Logger, 'info' | 'error'>;
};

/**
 * Verifies a snapshot that lies in the directory of this replica, and keeps what came of it: beside the file, in the catalogue, and as an event when it failed.
 * Throws as `verifySnapshot` does, and what writing the file or the record throws; a snapshot that is bad is a value.
 */
export const verifyHeld = async (
  deps: VerifyHeldDeps,
  name: string,
  options: VerifyHooks & { readonly signal: AbortSignal },
): Promise<Verification> => {
  await deps.requireMounted(deps.dir);
  const file = join(deps.dir, name);
  const verification = await verifySnapshot(deps.verify(), file, options);
  await writeFileAtomic(join(deps.dir, verificationNameOf(name)), `${JSON.stringify(verification, null, 2)}\n`);
  const short = withoutKinds(verification);
  // A file that has no record yet gets one, with this verification, when the directory is looked at.
  await deps.store.change(
    { replica: deps.replica, name },
    (record) => (record === null ? undefined : { ...record, verification: short }),
    {
      signal: options.signal,
    },
  );
  const failed = verification.checks.find(({ outcome }) => outcome === 'failed');
  if (isVerified(verification)) deps.logger.info({ name, restoreMs: verification.restoreMs }, 'backup verified');
  else {
    deps.logger.error({ name, check: failed?.check, detail: failed?.detail }, 'backup failed verification');
    deps.recordEvent({
      type: 'backup.verification-failed',
      subject: name,
      detail: `The ${failed?.check ?? 'restore'} check failed on ${deps.replica}: ${failed?.detail ?? ''}`.slice(
        0,
        500,
      ),
    });
  }
  return verification;
};
