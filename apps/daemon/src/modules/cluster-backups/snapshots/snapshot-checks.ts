/**
 * The pure checks of snapshot verification. Each function compares something that `verifySnapshot` found in a snapshot
 * with the manifest, and returns the outcome with a message for the user.
 */
import { formatEncoding } from '@quorate/core/cluster-backups/snapshots/format-encoding';
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import type { Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import { formatBytes, pluralize } from '@quorate/core/text/format';
import type { StoredSnapshot } from '@quorate/etcd/stored-snapshot';

/** Whether a check passed, failed or was skipped, with an explanation. */
export type CheckOutcome = Omit<Verification['checks'][number], 'check'>;
type Counts = Readonly<Record<string, number>>;

const NO_MANIFEST: CheckOutcome = { outcome: 'skipped', detail: 'there is no manifest to compare with' };

/** Evaluates the `decode` check. Returns null for a file that is neither compressed nor encrypted. */
export const checkDecoding = ({ encoding, undecodable, sizeBytes }: StoredSnapshot): CheckOutcome | null => {
  if (undecodable !== null) return { outcome: 'failed', detail: undecodable.message };
  if (encoding === null) return null;
  return {
    outcome: 'passed',
    detail: `${formatEncoding(encoding)}: ${formatBytes(sizeBytes)} stored, ${formatBytes(encoding.plainSizeBytes)} decoded`,
  };
};

/** Evaluates the `footer` check, which tests the checksum that etcd appends to a snapshot. */
export const checkFooter = ({ problem, sizeBytes, encoding }: StoredSnapshot): CheckOutcome =>
  problem === null
    ? {
        outcome: 'passed',
        detail: `the snapshot's embedded SHA-256 checksum is valid (${formatBytes(encoding?.plainSizeBytes ?? sizeBytes)})`,
      }
    : { outcome: 'failed', detail: problem };

/** Compares the checksums of the stored file and of its decoded contents with the manifest. */
export const compareSha256 = (
  file: Pick<StoredSnapshot, 'sha256' | 'sizeBytes' | 'encoding'>,
  manifest: Manifest | null,
): CheckOutcome => {
  if (manifest === null)
    return { outcome: 'skipped', detail: `the file's SHA-256 is ${file.sha256}; there is no manifest to compare with` };
  const expectedPlainSha256 = manifest.encoding?.plainSha256;
  if (
    file.sha256 === manifest.sha256 &&
    file.encoding !== null &&
    expectedPlainSha256 !== undefined &&
    expectedPlainSha256 !== file.encoding.plainSha256
  )
    return {
      outcome: 'failed',
      detail: `the decoded snapshot has SHA-256 ${file.encoding.plainSha256}, but the manifest specifies ${expectedPlainSha256}`,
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

/**
 * Compares the revision with the manifest. A later revision passes, because writes can occur before the stream starts.
 */
export const compareRevision = (found: bigint, manifest: Manifest | null): CheckOutcome => {
  if (manifest === null || manifest.revision === null)
    return { ...NO_MANIFEST, detail: `the snapshot is at revision ${found}; the expected revision is unknown` };
  if (found >= BigInt(manifest.revision)) return { outcome: 'passed', detail: `the snapshot is at revision ${found}` };
  return {
    outcome: 'failed',
    detail: `the snapshot ends at revision ${found}, but the cluster was at revision ${manifest.revision} when the backup was created`,
  };
};

/**
 * Compares the record counts with the manifest. `now` holds the counts at the snapshot's revision, and `then` those at
 * the manifest's revision, or null if that revision is not in the history.
 */
export const compareKeys = (
  { now, then }: { readonly now: Counts; readonly then: Counts | null },
  manifest: Manifest | null,
): CheckOutcome => {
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
  const differences = differing.map(
    (family) => `${family} ${then[family] ?? 0} instead of ${manifest.keys?.[family] ?? 0}`,
  );
  return { outcome: 'failed', detail: `the record counts do not match the manifest: ${differences.join(', ')}` };
};

/** Compares the CA record in the snapshot (null if there is none) with the manifest. */
export const compareCa = (
  record: { readonly fingerprint: string } | 'unreadable' | null,
  manifest: Manifest | null,
): CheckOutcome => {
  if (record === 'unreadable')
    return { outcome: 'failed', detail: 'the cluster CA record in the snapshot cannot be read' };
  const expected = manifest?.cluster?.caFingerprint ?? null;
  if (expected === null)
    return {
      outcome: 'skipped',
      detail:
        record === null
          ? 'the snapshot contains no cluster CA, so it is not from a Quorate cluster'
          : `the snapshot contains CA ${record.fingerprint}; the expected CA is unknown`,
    };
  if (record === null)
    return {
      outcome: 'failed',
      detail: `the snapshot contains no cluster CA record, but the manifest specifies CA ${expected}`,
    };
  if (record.fingerprint === expected) return { outcome: 'passed', detail: record.fingerprint };
  return {
    outcome: 'failed',
    detail: `the snapshot contains CA ${record.fingerprint}, but the manifest specifies ${expected}`,
  };
};
