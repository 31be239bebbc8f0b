/** `backup.snapshot`: takes a snapshot of the member of the replica it runs on, into the directory of that replica. */
import type { Manifest } from '@quorate/core/backup/manifest';
import { enqueuedAtOf } from '@quorate/core/jobs/job-id';
import { formatBytes, formatElapsed } from '@quorate/core/text/format';
import { z } from 'zod';
import { anyKind, type DeclaredJobKind } from '../../../jobs/job-kind';

export const BackupSnapshotSchema = z.strictObject({
  origin: z.enum(['on-demand', 'scheduled', 'safety']).default('on-demand'),
});

type SnapshotKindDeps = {
  /** Throws CONFLICT for one that was asked for before a restore, and what the taking throws. */
  readonly take: (wish: {
    readonly origin: Manifest['origin'];
    readonly askedAtMs: number;
    readonly onProgress: (at: { readonly bytes: number; readonly ofBytes: number }) => void;
    readonly signal: AbortSignal;
  }) => Promise<Manifest>;
};

/** Gigabytes over a narrow limit. */
const TIMEOUT_MS = 6 * 3_600_000;

export const backupSnapshotKind = ({ take }: SnapshotKindDeps): DeclaredJobKind =>
  anyKind({
    kind: 'backup.snapshot',
    isInward: true,
    schema: BackupSnapshotSchema,
    concurrency: 1,
    timeoutMs: TIMEOUT_MS,
    // The next one is soon due anyway; a person sees that it failed.
    retry: { attempts: 3, first: 5_000, factor: 4, cap: 60_000 },
    run: async ({ origin }, { id, signal, progress, log }) => {
      progress({ percent: null, words: 'waiting for other backups to finish' });
      const onProgress = ({ bytes, ofBytes }: { bytes: number; ofBytes: number }) =>
        progress({
          percent: Math.min(99, Math.floor((100 * bytes) / ofBytes)),
          words: `${mebibytes(bytes)} of ${mebibytes(ofBytes)} MiB`,
        });
      const {
        name,
        sizeBytes: bytes,
        durationMs: ms,
        sha256,
      } = await take({ origin, askedAtMs: enqueuedAtOf(id), onProgress, signal });
      log(`created ${name} (${formatBytes(bytes)}) in ${formatElapsed(ms)}`, 'note');
      return { name, bytes, ms, sha256 };
    },
  });

const mebibytes = (bytes: number): string => (bytes / 1_048_576).toFixed(1);
