/** How a snapshot, its origin and the checks of its verification are told. */
import type { Snapshot } from '@quorate/core/api/backups';
import type { Tone } from '../../ui/tone';

export type SnapshotState = Snapshot['state'];
type Copy = Snapshot['copies'][number];
export type SnapshotCheck = Copy['verification']['checks'][number];

export const SNAPSHOT_STATES = ['verified', 'not-yet', 'failed'] as const satisfies readonly SnapshotState[];

export const stateLooks = {
  verified: { tone: 'ok', words: 'Verified' },
  'not-yet': { tone: 'neutral', words: 'Not verified' },
  failed: { tone: 'critical', words: 'Failed' },
} as const satisfies Record<SnapshotState, { readonly tone: Tone; readonly words: string }>;

export const originWords = {
  scheduled: 'scheduled',
  'on-demand': 'on demand',
  safety: 'pre-restore',
  imported: 'imported',
} as const satisfies Record<Snapshot['origin'], string>;

export const checkWords = {
  decode: 'Decryption and decompression',
  footer: 'Snapshot integrity hash',
  sha256: 'File checksum',
  manifest: 'Manifest',
  signature: 'Cluster signature',
  restore: 'Test restore and etcd startup',
  revision: 'Revision',
  keys: 'Record counts',
  ca: 'CA certificate',
  records: 'Record format',
} as const satisfies Record<SnapshotCheck['check'], string>;

export const outcomeLooks = {
  passed: { tone: 'ok', words: 'Passed' },
  failed: { tone: 'critical', words: 'Failed' },
  skipped: { tone: 'neutral', words: 'Skipped' },
} as const satisfies Record<SnapshotCheck['outcome'], { readonly tone: Tone; readonly words: string }>;

/** Why the badge says what it says, short enough for a row. */
export const reasonOf = (snapshot: Pick<Snapshot, 'state' | 'copies'>): string => {
  if (snapshot.state === 'verified') {
    const count = snapshot.copies.filter(({ verification }) => verification.state === 'verified').length;
    return count === snapshot.copies.length
      ? 'passed a test restore'
      : `${count} of ${snapshot.copies.length} copies passed a test restore`;
  }
  if (snapshot.copies.every(({ isReachable }) => !isReachable)) return 'all replicas with a copy are offline';
  if (snapshot.state === 'not-yet') return 'the backup is waiting for a test restore';
  const failed = snapshot.copies
    .flatMap(({ verification }) => verification.checks)
    .find(({ outcome }) => outcome === 'failed');
  return failed === undefined ? 'one of the backup checks did not pass' : failed.detail;
};

/** The newest measured time to restore it; null: never. */
export const restoreMsOf = ({ copies }: Pick<Snapshot, 'copies'>): number | null =>
  copies
    .filter(({ verification }) => verification.restoreMs !== null)
    .toSorted((one, other) => (other.verification.at ?? '').localeCompare(one.verification.at ?? ''))[0]?.verification
    .restoreMs ?? null;
