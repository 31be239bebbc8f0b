/**
 * Verifies a snapshot: checks the file, restores it into a temporary etcd, and compares the data with the manifest. A
 * corrupt snapshot results in failed checks. Errors are thrown only if the verification itself cannot run.
 */
import { join } from 'node:path';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { verificationFileName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { isVerified, type Verification, withoutKinds } from '@quorate/core/cluster-backups/snapshots/verification';
import { isAppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import { formatElapsed, pluralize } from '@quorate/core/text/format';
import { isEtcdFailure } from '@quorate/etcd/errors';
import type { OpenedSnapshot, OpenSnapshot } from '@quorate/etcd/snapshot-api';
import type { IdentityLookup } from '@quorate/etcd/snapshot-codec';
import { inspectStoredSnapshot } from '@quorate/etcd/stored-snapshot';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { readAhead } from '@quorate/kit/read-ahead';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import { countFamilies, countKinds, OTHER_FAMILY } from '../../../platform/store/key-families';
import type { RecordCheck } from '../../../platform/store/record-decoders';
import { walkRecords } from '../../../platform/store/walk-records';
import { readCaRecord } from '../../certificates/ca-store';
import { readRestoredFacts } from '../../cluster/supervisor/after-restore';
import type { MountGuard } from './effective-policy';
import {
  type CheckOutcome,
  checkDecoding,
  checkFooter,
  compareCa,
  compareKeys,
  compareRevision,
  compareSha256,
} from './snapshot-checks';
import { isSignedBy, readManifestFile } from './snapshot-dir';
import type { BackupsStore } from './store';
import { requireSupportedManifest, withVersionCheck } from './supported-version';

type Check = Verification['checks'][number];
export type CheckResult = Check & { readonly tookMs: number };

export type VerifyDeps = {
  /** Restores a snapshot into a temporary etcd. The result is used only if the file's footer is valid. */
  readonly open: OpenSnapshot;
  readonly clock: Pick<Clock, 'now' | 'monotonic'>;
  /** Provides the key of an encrypted file. */
  readonly keys: IdentityLookup;
  /** The key that verifies manifest signatures. If null, the signature check is skipped. */
  readonly clusterKey: Pick<ClusterKey, 'deriveKey' | 'former' | 'keyId'> | null;
  /** This cluster's ID, or null if it is unknown. */
  readonly clusterId: string | null;
  /** The name of the replica or tool that runs the verification. */
  readonly by: string;
  readonly validateRecord: RecordCheck;
};
type VerifyHooks = {
  readonly onCheck?: (result: CheckResult) => void;
  readonly onProgress?: (progress: { readonly percent: number; readonly message: string }) => void;
};

/**
 * Runs all checks on a snapshot file and returns their results.
 * @throws AppError `NOT_FOUND`, `CLUSTER_KEY_MISSING`, `NO_SPACE`, `ETCD_NOT_FOUND`, `ETCD_START_FAILED`,
 *   `FILE_PERMISSION_DENIED`, `UPGRADE_UNSUPPORTED` or `TIMEOUT`; or the signal's reason.
 */
export const verifySnapshot = async (
  deps: VerifyDeps,
  file: string,
  options: VerifyHooks & { readonly signal: AbortSignal },
): Promise<Verification> => {
  await requireSupportedManifest(file);
  const run = startRun(deps, options);
  options.onProgress?.({ percent: 0, message: 'reading and test-restoring the backup' });
  // Start the restore while the file is checked. Each task uses one CPU core, and almost all files are intact.
  const restore = startRestore(deps, file, options.signal);
  const finish = (found: Verification['found'], restoreMs: number | null): Verification => {
    const checks = run.results.map(({ check, outcome, detail }) => ({ check, outcome, detail }));
    return { v: 1, atMs: deps.clock.now(), by: deps.by, checks, found, restoreMs };
  };
  try {
    const { manifest, signature } = await checkFile(run, deps, { file, signal: options.signal });
    const isSigned = signature.outcome !== 'failed';
    if (isSigned) run.add('signature', signature);
    // There is no need to finish restoring a file that is corrupt or does not match its manifest.
    if (run.hasFailed()) return finish(null, null);
    options.onProgress?.({ percent: 40, message: 'test-restoring the backup' });
    const opened = await run.measure('restore', () => checkRestore(restore.opened));
    // The restored data names its cluster key. If this host lacks that key, a signature mismatch is not a failure.
    if (!isSigned)
      run.add('signature', (opened && (await checkForUnknownKey(deps, opened, options.signal))) ?? signature);
    if (opened === null || run.hasFailed()) return finish(null, null);
    return finish(
      await checkData(run, { opened, manifest, options, validateRecord: deps.validateRecord }),
      Math.round(opened.restoreMs),
    );
  } finally {
    await restore.close();
  }
};

/** Starts restoring the file. `close` cancels the restore or closes the opened snapshot. */
const startRestore = ({ open }: VerifyDeps, file: string, signal: AbortSignal) => {
  const closing = new AbortController();
  const opened = withVersionCheck(open)(file, AbortSignal.any([signal, closing.signal]));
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
  const add = (check: Check['check'], verdict: CheckOutcome, tookMs: number): void => {
    const result = { check, ...verdict, tookMs };
    results.push(result);
    onCheck?.(result);
  };
  return {
    results,
    add: (check: Check['check'], verdict: CheckOutcome, tookMs = 0) => add(check, verdict, tookMs),
    /** Runs a check and records its result and duration. */
    measure: async <T>(
      check: Check['check'],
      evaluate: () => Promise<{ readonly verdict: CheckOutcome; readonly value: T }>,
    ): Promise<T> => {
      const startedAt = clock.monotonic();
      const { verdict, value } = await evaluate();
      add(check, verdict, clock.monotonic() - startedAt);
      return value;
    },
    hasFailed: () => results.some(({ outcome }) => outcome === 'failed'),
  };
};

type FileCheckResult = { readonly manifest: Manifest | null; readonly signature: CheckOutcome };

/**
 * Runs the decode, footer, checksum and manifest checks. Returns the manifest and the signature result, which the
 * caller records later.
 */
const checkFile = async (
  run: Run,
  deps: VerifyDeps,
  { file, signal }: { readonly file: string; readonly signal: AbortSignal },
): Promise<FileCheckResult> => {
  const manifestFile = await readManifestFile(file);
  const manifest = manifestFile.kind === 'found' ? manifestFile.manifest : null;
  const startedAt = deps.clock.monotonic();
  const stored = await inspectStoredSnapshot(file, deps.keys, signal);
  const tookMs = deps.clock.monotonic() - startedAt;
  const decoded = checkDecoding(stored);
  if (decoded !== null) run.add('decode', decoded, tookMs);
  // The footer cannot be checked if the file cannot be decoded.
  if (stored.undecodable === null) run.add('footer', checkFooter(stored), decoded === null ? tookMs : 0);
  run.add('sha256', compareSha256(stored, manifest));
  run.add('manifest', manifestOutcomes[manifestFile.kind]);
  return { manifest, signature: checkSignature(deps, manifest) };
};

/** Returns a skipped result if the snapshot belongs to a cluster key that this host lacks, or else null. */
const checkForUnknownKey = async (
  { clusterKey }: VerifyDeps,
  { client }: OpenedSnapshot,
  signal: AbortSignal,
): Promise<CheckOutcome | null> => {
  const { clusterKeyId } = await readRestoredFacts(client, signal).catch(() => ({ clusterKeyId: null }));
  const localKeyIds = clusterKey === null ? [] : [clusterKey, ...(clusterKey.former ?? [])].map(({ keyId }) => keyId);
  if (clusterKeyId === null || localKeyIds.includes(clusterKeyId)) return null;
  return {
    outcome: 'skipped',
    detail: `the signature cannot be verified: the manifest was signed with cluster key ${clusterKeyId}, but this host has ${localKeyIds.join(', ')}`,
  };
};

const manifestOutcomes = {
  found: { outcome: 'passed', detail: 'the manifest is present and readable' },
  none: {
    outcome: 'skipped',
    detail: 'no manifest was found: the snapshot was not created by Quorate, or was copied without its manifest',
  },
  unreadable: { outcome: 'failed', detail: 'the manifest is present but cannot be read' },
} as const satisfies Record<string, CheckOutcome>;

const checkSignature = ({ clusterKey, clusterId }: VerifyDeps, manifest: Manifest | null): CheckOutcome => {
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

const checkRestore = async (
  opened: Promise<OpenedSnapshot>,
): Promise<{ verdict: CheckOutcome; value: OpenedSnapshot | null }> => {
  try {
    const value = await opened;
    return {
      verdict: {
        outcome: 'passed',
        detail: `the snapshot was restored into a temporary etcd in ${formatElapsed(value.restoreMs)}`,
      },
      value,
    };
  } catch (error) {
    if (!isAppError(error, 'SNAPSHOT_CORRUPT')) throw error;
    return { verdict: { outcome: 'failed', detail: error.message }, value: null };
  }
};

type DataCheckInput = {
  readonly validateRecord: RecordCheck;
  readonly opened: OpenedSnapshot;
  readonly manifest: Manifest | null;
  readonly options: VerifyHooks & { readonly signal: AbortSignal };
};

/** Checks the restored data: the revision, the record counts, the CA and the format of every Quorate record. */
const checkData = async (
  run: Run,
  { opened, manifest, options, validateRecord: formProblemOf }: DataCheckInput,
): Promise<NonNullable<Verification['found']>> => {
  const { client } = opened;
  const { signal, onProgress } = options;
  // Pin the revision immediately, because restored leases may expire soon and delete their keys.
  const status = await client.status({ signal });
  const { revision } = status;
  run.add('revision', compareRevision(revision, manifest));
  const counted = await run.measure('keys', async () => {
    const now = await countFamilies(client, { revision, signal });
    const manifestRevision = manifest?.revision == null ? null : BigInt(manifest.revision);
    // The records cannot be recounted if the snapshot does not contain the manifest's revision.
    const then =
      manifestRevision === null || manifestRevision > revision
        ? null
        : await countFamilies(client, { revision: manifestRevision, signal }).catch(nullIfCompacted);
    return { verdict: compareKeys({ now: now.keys, then: then?.keys ?? null }, manifest), value: now.keys };
  });
  const caFingerprint = await run.measure('ca', async () => {
    const record = await readCaRecord(client, signal).catch((error: unknown) => {
      if (isAppError(error, 'RECORD_UNREADABLE')) return 'unreadable' as const;
      throw error;
    });
    return {
      verdict: compareCa(record, manifest),
      value: record === null || record === 'unreadable' ? null : record.fingerprint,
    };
  });
  const total = Object.values(counted).reduce((sum, count) => sum + count, 0) - (counted[OTHER_FAMILY] ?? 0);
  await run.measure('records', async () => {
    const verdict = await readRecords(client, {
      validateRecord: formProblemOf,
      revision,
      signal,
      onRead: (read) =>
        onProgress?.({
          percent: 60 + (40 * read) / Math.max(total, 1),
          message: `reading records: ${read} of ${total}`,
        }),
    });
    return { verdict, value: null };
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

/** Returns null if the manifest's revision was compacted, so that the comparison is skipped. Rethrows other errors. */
const nullIfCompacted = (error: unknown): null => {
  if (isEtcdFailure(error, 'compacted')) return null;
  throw error;
};

/** The number of records to check before yielding to the event loop. */
const RECORDS_PER_YIELD = 200;
const MAX_REPORTED_KEYS = 3;

type ReadRecordsOptions = {
  readonly validateRecord: RecordCheck;
  readonly revision: bigint;
  readonly signal: AbortSignal;
  readonly onRead: (count: number) => void;
};

/**
 * Checks that this version can decode every Quorate record. Other keys have no known schema, and etcd has already read
 * them at startup.
 */
const readRecords = async (
  etcd: OpenedSnapshot['client'],
  { validateRecord: formProblemOf, revision, signal, onRead }: ReadRecordsOptions,
): Promise<CheckOutcome> => {
  let read = 0;
  let invalidCount = 0;
  const reportedKeys: string[] = [];
  for await (const page of readAhead(walkRecords(etcd, { prefix: '', revision, withoutOthers: true }, signal))) {
    for (const [index, kv] of page.entries()) {
      if (index % RECORDS_PER_YIELD === RECORDS_PER_YIELD - 1) await new Promise(setImmediate);
      if (formProblemOf(kv) === null) continue;
      invalidCount += 1;
      if (reportedKeys.length < MAX_REPORTED_KEYS) reportedKeys.push(kv.key);
    }
    read += page.length;
    onRead(read);
  }
  if (invalidCount === 0)
    return {
      outcome: 'passed',
      detail:
        read === 0 ? 'the snapshot contains no Quorate records' : `all Quorate records are readable (${read} checked)`,
    };
  return {
    outcome: 'failed',
    detail: `invalid format in ${invalidCount} of ${pluralize(read, 'record')}: ${reportedKeys.join(', ')}${invalidCount > reportedKeys.length ? ' …' : ''}`,
  };
};

type VerifyLocalDeps = MountGuard & {
  readonly dir: string;
  readonly replica: string;
  /** Called for every verification, because the cluster key may become available later. */
  readonly verify: () => VerifyDeps;
  readonly store: Pick<BackupsStore, 'change'>;
  readonly recordEvent: RecordEvent;
  readonly logger: Pick<Logger, 'info' | 'error'>;
};

/**
 * Verifies a snapshot in this replica's backup directory, and saves the result next to the file and in the catalog. A
 * failed verification is returned and recorded as an event. Throws the errors of `verifySnapshot` and write errors.
 */
export const verifyLocalSnapshot = async (
  deps: VerifyLocalDeps,
  name: string,
  options: VerifyHooks & { readonly signal: AbortSignal },
): Promise<Verification> => {
  await deps.requireMounted(deps.dir);
  const file = join(deps.dir, name);
  const verification = await verifySnapshot(deps.verify(), file, options);
  await writeFileAtomic(join(deps.dir, verificationFileName(name)), `${JSON.stringify(verification, null, 2)}\n`);
  const summary = withoutKinds(verification);
  // If the file has no record yet, the catalog sync creates one that includes this result.
  await deps.store.change(
    { replica: deps.replica, name },
    (record) => (record === null ? undefined : { ...record, verification: summary }),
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
