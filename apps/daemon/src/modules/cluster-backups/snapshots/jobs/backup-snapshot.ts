/** The `backup.snapshot` job saves a snapshot of the local etcd member in the replica's backup directory. */
import type { Manifest } from '@quorate/core/cluster-backups/snapshots/manifest';
import { formatBytes, formatElapsed } from '@quorate/core/text/format';
import * as z from 'zod';
import { type DeclaredJobKind, defineJobKind } from '../../../jobs/job-kind';

export const BackupSnapshotSchema = z.strictObject({
  origin: z.enum(['on-demand', 'scheduled', 'safety']).default('on-demand'),
});

type SnapshotKindDeps = {
  /** Creates the snapshot. Throws the errors of `takeSnapshot`. */
  readonly take: (request: {
    readonly origin: Manifest['origin'];
    readonly onProgress: (progress: { readonly bytes: number; readonly ofBytes: number }) => void;
    readonly beforePublish: () => Promise<unknown>;
    readonly signal: AbortSignal;
  }) => Promise<Manifest>;
};

/** Allows for a database of several gigabytes with a low rate limit. */
const TIMEOUT_MS = 6 * 3_600_000;

export const backupSnapshotKind = ({ take }: SnapshotKindDeps): DeclaredJobKind =>
  defineJobKind({
    kind: 'backup.snapshot',
    isInternal: true,
    schema: BackupSnapshotSchema,
    concurrency: 1,
    timeoutMs: TIMEOUT_MS,
    // A few attempts are enough, because the next backup is due soon and the user sees the failure.
    retry: { attempts: 3, first: 5_000, factor: 4, cap: 60_000 },
    undo: null,
    run: async ({ origin }, { signal, progress, log, commit, allowFailure }) => {
      // A rename publishes the backup, so a failed attempt leaves no partial backup.
      allowFailure('keep');
      progress({ percent: null, message: 'waiting for other backups to finish' });
      const onProgress = ({ bytes, ofBytes }: { bytes: number; ofBytes: number }) =>
        progress({
          percent: Math.min(99, Math.floor((100 * bytes) / ofBytes)),
          message: `${mebibytes(bytes)} of ${mebibytes(ofBytes)} MiB`,
        });
      const {
        name,
        sizeBytes: bytes,
        durationMs: ms,
        sha256,
      } = await take({ origin, onProgress, beforePublish: commit, signal });
      log(`created ${name} (${formatBytes(bytes)}) in ${formatElapsed(ms)}`, 'note');
      return { name, bytes, ms, sha256 };
    },
  });

const mebibytes = (bytes: number): string => (bytes / 1_048_576).toFixed(1);
