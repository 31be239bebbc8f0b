/** The `backup.verify` job restores a local snapshot into a temporary etcd and compares it with its manifest. */
import { SnapshotNameSchema } from '@quorate/core/api/backups';
import { isVerified, type Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import { formatElapsed } from '@quorate/core/text/format';
import * as z from 'zod';
import { type DeclaredJobKind, defineJobKind } from '../../../jobs/job-kind';

const TIMEOUT_MS = 60 * 60_000;

export type VerifyOptions = {
  readonly onCheck: (result: Verification['checks'][number] & { readonly tookMs: number }) => void;
  readonly onProgress: (progress: { readonly percent: number; readonly message: string }) => void;
  readonly signal: AbortSignal;
};
export type BackupVerifyDeps = { readonly verify: (name: string, options: VerifyOptions) => Promise<Verification> };

/**
 * Declares the `backup.verify` job kind. The job succeeds even if the snapshot is corrupt, because a retry would give
 * the same result.
 */
export const backupVerifyKind = ({ verify }: BackupVerifyDeps): DeclaredJobKind =>
  defineJobKind({
    kind: 'backup.verify',
    isInternal: true,
    schema: z.strictObject({
      name: SnapshotNameSchema.describe(
        'The name of the cluster backup to verify. The replica that runs the job must have a copy.',
      ),
    }),
    concurrency: 1,
    timeoutMs: TIMEOUT_MS,
    run: async ({ name }, { signal, progress, log }) => {
      const verification = await verify(name, {
        signal,
        onProgress: progress,
        onCheck: ({ check, outcome, detail, tookMs }) =>
          log(
            `${check} check ${outcome} in ${formatElapsed(tookMs)}: ${detail}`,
            outcome === 'failed' ? 'err' : 'note',
          ),
      });
      const failed = verification.checks.find(({ outcome }) => outcome === 'failed');
      return {
        name,
        verified: isVerified(verification),
        failed: failed?.check ?? null,
        detail: failed?.detail ?? null,
        restoreMs: verification.restoreMs,
      };
    },
  });
