/** The `backup.fetch` job downloads a snapshot from the object store to the replica that runs the job. */
import { SnapshotNameSchema } from '@quorate/core/api/backups';
import { formatBytes } from '@quorate/core/text/format';
import * as z from 'zod';
import { type DeclaredJobKind, defineJobKind } from '../../../jobs/job-kind';

type FetchKindDeps = {
  readonly fetch: (
    name: string,
    options: {
      readonly onProgress: (progress: { readonly bytes: number; readonly ofBytes: number }) => void;
      readonly signal: AbortSignal;
    },
  ) => Promise<{ readonly name: string; readonly bytes: number; readonly isNew: boolean }>;
};

const TIMEOUT_MS = 6 * 3_600_000;

export const backupFetchKind = ({ fetch }: FetchKindDeps): DeclaredJobKind =>
  defineJobKind({
    kind: 'backup.fetch',
    isInternal: true,
    schema: z.strictObject({
      name: SnapshotNameSchema.describe('The name of the cluster backup to download from the object store.'),
    }),
    concurrency: 1,
    timeoutMs: TIMEOUT_MS,
    retry: { attempts: 3, first: 5_000, factor: 4, cap: 60_000 },
    run: async ({ name }, { signal, progress, log }) => {
      const onProgress = ({ bytes, ofBytes }: { bytes: number; ofBytes: number }) =>
        progress({
          percent: Math.min(99, Math.floor((100 * bytes) / Math.max(1, ofBytes))),
          message: `${mebibytes(bytes)} of ${mebibytes(ofBytes)} MiB`,
        });
      const fetched = await fetch(name, { onProgress, signal });
      log(
        fetched.isNew
          ? `downloaded ${name} (${formatBytes(fetched.bytes)}) with a matching checksum; the backup will be verified next`
          : `${name} is already on this host`,
        'note',
      );
      return { ...fetched };
    },
  });

const mebibytes = (bytes: number): string => (bytes / 1_048_576).toFixed(1);
