/** The labels and colors for a backup's state, origin and verification checks. */
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import type { Tone } from '../../ui/tone';

export type SnapshotState = Snapshot['state'];
type Copy = Snapshot['copies'][number];
export type SnapshotCheck = Copy['verification']['checks'][number];

export const SNAPSHOT_STATES = ['verified', 'pending', 'failed'] as const satisfies readonly SnapshotState[];

export const stateStyles = {
  verified: { tone: 'ok', label: 'Verified' },
  pending: { tone: 'neutral', label: 'Not verified' },
  failed: { tone: 'critical', label: 'Failed' },
} as const satisfies Record<SnapshotState, { readonly tone: Tone; readonly label: string }>;

export const originLabels = {
  scheduled: 'scheduled',
  'on-demand': 'on demand',
  safety: 'pre-restore',
  imported: 'imported',
} as const satisfies Record<Snapshot['origin'], string>;

export const checkLabels = {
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

export const checkOutcomeStyles = {
  passed: { tone: 'ok', label: 'Passed' },
  failed: { tone: 'critical', label: 'Failed' },
  skipped: { tone: 'neutral', label: 'Skipped' },
} as const satisfies Record<SnapshotCheck['outcome'], { readonly tone: Tone; readonly label: string }>;

/** Explains a backup's verification state in a phrase that is short enough for a list row. */
export const describeSnapshotState = (snapshot: Pick<Snapshot, 'state' | 'copies'>): string => {
  const copies = listRemainingCopies(snapshot);
  if (snapshot.state === 'verified') {
    const count = copies.filter(({ verification }) => verification.state === 'verified').length;
    return count === copies.length
      ? 'passed a test restore'
      : `${count} of ${copies.length} copies passed a test restore`;
  }
  if (copies.length === 0) return 'all hosts with a copy were removed';
  if (copies.every(({ isReachable }) => !isReachable)) return 'all hosts with a copy are offline';
  if (snapshot.state === 'pending') return 'the backup is waiting for a test restore';
  const failed = snapshot.copies
    .flatMap(({ verification }) => verification.checks)
    .find(({ outcome }) => outcome === 'failed');
  return failed === undefined ? 'one of the backup checks did not pass' : failed.detail;
};

/** Returns the copies that the cluster still has. The server also lists those of removed hosts. */
export const listRemainingCopies = ({ copies }: Pick<Snapshot, 'copies'>): Copy[] =>
  copies.filter(({ isReplicaRemoved }) => !isReplicaRemoved);
