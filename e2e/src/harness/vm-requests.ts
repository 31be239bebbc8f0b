/** Sends requests that change a VM, and waits for their result. Drills and UI tests use it instead of the CLI. */
import { JobSchema } from '@quorate/core/api/jobs';
import type { VmRequestSpecSchema } from '@quorate/core/api/vm-spec';
import { VmChangeProgressSchema, VmChangeSchema, type vmKind } from '@quorate/core/api/vms';
import type { Labels } from '@quorate/core/resources/metadata';
import type * as z from 'zod';
import type { Replica } from './replica';
import { StopWaitingError, waitFor } from './wait-for';

export type NewVmSpec = z.input<typeof VmRequestSpecSchema>;

/** A start, a stop and an update return a generation. Every other request returns only a job. */
const ResponseSchema = VmChangeSchema.partial({ name: true, node: true, generation: true });
const LONG_POLL_MS = 2_000;

/** The smallest VM that boots. */
export const TINY_GUEST = { image: 'tiny', memory: '16MiB' } satisfies NewVmSpec;

/** Returns the input of `vms.create`. */
export const toNewVm = (name: string, spec: NewVmSpec, labels?: Labels): z.input<typeof vmKind.createSchema> => ({
  metadata: { name, ...(labels && { labels }) },
  spec,
});

/** Waits until a job has succeeded. Throws if the job fails, is canceled or takes longer than `timeoutMs`. */
export const waitForJob = async (replica: Replica, id: string, timeoutMs = 90_000): Promise<void> => {
  const hasSucceeded = async (): Promise<boolean> => {
    const job = JobSchema.parse(await replica.query('jobs.show', { id }));
    if (job.phase === 'succeeded') return true;
    if (job.phase === 'failed' || job.phase === 'cancelled') throw new StopWaitingError(JSON.stringify(job));
    throw new Error(JSON.stringify(job));
  };
  await waitFor(hasSucceeded, { timeoutMs, everyMs: 100, description: `job ${id} to finish` });
};

/**
 * Calls a mutation such as `vms.start` or `vmBackups.restore`, and waits until its change is applied.
 *
 * @throws Error if the change fails, is superseded or takes longer than `timeoutMs`.
 */
export const runVmRequest = async (
  replica: Replica,
  { procedure, input }: { readonly procedure: string; readonly input: object },
  timeoutMs = 90_000,
): Promise<void> => {
  const { name, generation, jobId } = ResponseSchema.parse(await replica.mutate(procedure, input));
  if (generation === undefined) return waitForJob(replica, jobId ?? '', timeoutMs);
  const isApplied = async (): Promise<boolean> => {
    const response = await replica.query('vms.wait', { name, generation, waitMs: LONG_POLL_MS });
    const progress = VmChangeProgressSchema.parse(response);
    if (progress.state === 'applied') return true;
    // `waitFor` continues after an ordinary error, and reports the last one as the cause of its timeout.
    if (progress.state === 'pending') throw new Error(progress.message);
    throw new StopWaitingError(`${procedure} of VM ${name}: ${JSON.stringify(progress)}`);
  };
  await waitFor(isApplied, {
    timeoutMs,
    everyMs: 200,
    description: `${procedure} ${JSON.stringify({ name, jobId })} to finish`,
  });
};
