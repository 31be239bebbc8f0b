/**
 * The `maintenance.compact` job discards old etcd revisions on all members. etcd automatically compacts revisions that
 * are older than an hour, and this job does so earlier after many writes. etcd reuses the freed space, and
 * `maintenance.defragment` returns it to the file system.
 */
import { formatBytes } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import * as z from 'zod';
import { type DeclaredJobKind, defineJobKind } from '../../../jobs/job-kind';

/**
 * The number of revisions to keep. A watcher that lags by no more than this continues without reading everything again.
 */
const KEEP_REVISIONS = { min: 1_000, default: 10_000, max: 100_000_000 } as const;
const TIMEOUT_MS = 10 * 60_000;

const CompactSchema = z.strictObject({
  keep: z
    .number()
    .int()
    .min(KEEP_REVISIONS.min)
    .max(KEEP_REVISIONS.max)
    .default(KEEP_REVISIONS.default)
    .describe('The number of recent etcd revisions to keep.'),
});

export const defineCompactJob = ({
  etcd,
}: {
  readonly etcd: Pick<EtcdClient, 'status' | 'compact'>;
}): DeclaredJobKind =>
  defineJobKind({
    kind: 'maintenance.compact',
    isInternal: true,
    schema: CompactSchema,
    concurrency: 1,
    timeoutMs: TIMEOUT_MS,
    undo: null,
    run: async ({ keep }, { signal, log, commit, allowFailure }) => {
      allowFailure('keep');
      const before = await etcd.status({ signal });
      const upTo = before.revision - BigInt(keep);
      if (upTo <= 0n) {
        log(
          `nothing to compact: etcd is at revision ${before.revision}, and the latest ${keep} revisions are kept`,
          'note',
        );
        return {
          revision: Number(before.revision),
          compactedTo: null,
          bytes: toByteSizes(before),
          bytesBefore: toByteSizes(before),
        };
      }
      await commit();
      await etcd.compact(upTo, { signal, timeoutMs: TIMEOUT_MS });
      const after = await etcd.status({ signal });
      log(
        `compacted the history before revision ${upTo}; ${formatBytes(Number(after.dbInUseBytes))} of ${formatBytes(Number(after.dbSizeBytes))} is in use`,
        'note',
      );
      return {
        revision: Number(before.revision),
        compactedTo: Number(upTo),
        bytes: toByteSizes(after),
        bytesBefore: toByteSizes(before),
      };
    },
  });

type Sizes = Pick<Awaited<ReturnType<EtcdClient['status']>>, 'dbSizeBytes' | 'dbInUseBytes'>;

/** Returns the file size and the used size of the local member's database, in bytes. */
const toByteSizes = ({ dbSizeBytes, dbInUseBytes }: Sizes) => ({
  file: Number(dbSizeBytes),
  inUse: Number(dbInUseBytes),
});
