/** The job `host.replace`, which sets up the new host. Every step determines what is still missing. See DESIGN.md. */
import { FinishHostReplacementInputSchema, type HostReplacementResult } from '@quorate/core/api/host-replacements';
import { AppError } from '@quorate/core/errors/app-error';
import { pluralize } from '@quorate/core/text/format';
import { z } from 'zod';
import type { JobRun } from '../../jobs/job-kind';
import { toJobMutation } from '../../resources/api/writer';
import { defineVmJobKind, waitForJob } from '../../resources/vm-job';
import { formatNames } from '../../storage/pools/deps';
import type { ReplacementDeps } from './deps';
import type { ReplacementRecord } from './store';

export const REPLACE_JOB = 'host.replace';
const JOB_TIMEOUT_MS = 24 * 3_600_000;
const MAX_REPORTED_WARNINGS = 50;

/** `startedAtMs` identifies the replacement. */
const PayloadSchema = FinishHostReplacementInputSchema.extend({
  by: z.string(),
  startedAtMs: z.number(),
  networkJobId: z.string().nullable(),
});
type Payload = z.output<typeof PayloadSchema>;

export const createReplaceJobKind = (deps: ReplacementDeps) =>
  defineVmJobKind({
    kind: REPLACE_JOB,
    schema: PayloadSchema,
    timeoutMs: JOB_TIMEOUT_MS,
    run: (payload, run) => runJob(deps, payload, run),
  });

const requireSame = (record: ReplacementRecord | null, { name, startedAtMs }: Payload): ReplacementRecord => {
  if (record?.startedAtMs === startedAtMs) return record;
  throw new AppError('CONFLICT', { message: `host ${name} was replaced again after this job was requested` });
};

const runJob = async (deps: ReplacementDeps, payload: Payload, run: JobRun): Promise<HostReplacementResult> => {
  const { events, store } = deps;
  const { name, by } = payload;
  const { signal } = run;
  const warnings: string[] = [];
  const warn = (message: string): void => {
    warnings.push(message);
    run.log(message, 'note');
  };
  if (payload.networkJobId !== null) {
    run.progress({ percent: null, message: `taking over the network configuration in job ${payload.networkJobId}` });
    await waitForJob(deps.queue, payload.networkJobId, signal);
  }
  const dropNetwork = async (found: ReplacementRecord | null) => ({
    value: { ...requireSame(found, payload), network: undefined },
  });
  const record = await store.change(name, dropNetwork, signal);
  for (const message of await deps.storageGuards.listReplacementWarnings(name, signal)) warn(message);
  let restoredVms = 0;
  if (record.isNode) {
    run.progress({ percent: null, message: 'connecting the storage pools' });
    for (const message of await deps.nodeReplacement.reattachPools(name, signal)) warn(message);
    run.progress({ percent: null, message: 'scanning for VM backups' });
    if (record.hadBackups) for (const message of await deps.nodeReplacement.scanBackups(by, run)) warn(message);
    // A later run only restores VMs, and must not end a maintenance.
    if (record.phase !== 'finished') await deps.nodes.uncordon(name, toJobMutation(by, signal));
  }
  if (record.isNode && payload.restoreVms) {
    const { failures, ...result } = await deps.nodeReplacement.restoreVms({ ...payload, warn }, run);
    restoredVms = result.restoredVms;
    if (failures.length > 0)
      throw new AppError('HOST_REPLACEMENT_INCOMPLETE', {
        message: `restored ${pluralize(restoredVms, 'VM')}, but failed to restore ${formatNames(failures)}`,
        hint: `Read all errors with "quorate job logs ${run.id}". Fix the causes, and run "quorate host replacement finish ${name}" again.`,
      });
  }
  const close = async (found: ReplacementRecord | null) => {
    const value = requireSame(found, payload);
    if (value.phase === 'finished') return { value };
    const detail = `Finished by ${by}, with ${pluralize(restoredVms, 'restored VM')}`;
    const event = await events.toPut({ type: 'host.replaced', subject: name, detail }, signal);
    return { value: { ...value, phase: 'finished' as const }, extraOps: [event] };
  };
  await store.change(name, close, signal);
  return { restoredVms, warnings: warnings.slice(0, MAX_REPORTED_WARNINGS) };
};
