/**
 * `maintenance.compact`: drops old revisions of the records, on all members. etcd does that by itself for what is older than an hour; after a
 * great many writes this does it sooner. Free space is used again; `maintenance.defragment` gives it back to the file system.
 */
import { formatBytes } from '@quorate/core/text/format';
import type { EtcdClient } from '@quorate/etcd/api';
import { z } from 'zod';
import { anyKind, type DeclaredJobKind } from '../../../jobs/job-kind';

/** Whoever follows records and is not further behind than this goes on without reading everything anew. */
const KEEP = { min: 1_000, default: 10_000, max: 100_000_000 } as const;
const TIMEOUT_MS = 10 * 60_000;

const CompactSchema = z.strictObject({
  keep: z
    .number()
    .int()
    .min(KEEP.min)
    .max(KEEP.max)
    .default(KEEP.default)
    .describe('The number of recent etcd revisions to keep.'),
});

export const compactKind = ({ etcd }: { readonly etcd: Pick<EtcdClient, 'status' | 'compact'> }): DeclaredJobKind =>
  anyKind({
    kind: 'maintenance.compact',
    isInward: true,
    schema: CompactSchema,
    concurrency: 1,
    timeoutMs: TIMEOUT_MS,
    run: async ({ keep }, { signal, log }) => {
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
          bytes: sizesOf(before),
          bytesBefore: sizesOf(before),
        };
      }
      await etcd.compact(upTo, { signal, timeoutMs: TIMEOUT_MS });
      const after = await etcd.status({ signal });
      log(
        `compacted the history before revision ${upTo}; ${formatBytes(Number(after.dbInUseBytes))} of ${formatBytes(Number(after.dbSizeBytes))} is in use`,
        'note',
      );
      return {
        revision: Number(before.revision),
        compactedTo: Number(upTo),
        bytes: sizesOf(after),
        bytesBefore: sizesOf(before),
      };
    },
  });

type Sizes = Pick<Awaited<ReturnType<EtcdClient['status']>>, 'dbSizeBytes' | 'dbInUseBytes'>;

/** Of this member's database. */
const sizesOf = ({ dbSizeBytes, dbInUseBytes }: Sizes) => ({ file: Number(dbSizeBytes), inUse: Number(dbInUseBytes) });
