// Helpers for integration tests that call the API of a replica with nodes and wait for its jobs.

import { type Job, JobSchema } from '@quorate/core/api/jobs';
import { nodeKind } from '@quorate/core/api/nodes';
import { VmChangeProgressSchema, VmChangeSchema, vmKind } from '@quorate/core/api/vms';
import { EventSchema } from '@quorate/core/events/event';
import { isJobFinished } from '@quorate/core/jobs/phase';
import { expect, vi } from 'vitest';
import * as z from 'zod';
import type { LocalReplica } from './local-replica';

/** Polling options with a timeout that is long enough for a busy host. */
export const POLL_OPTIONS = { timeout: 60_000, interval: 50 };

/** Builds the input of a `create` procedure. `metadata` can be just the name. */
export const toCreateInput = (metadata: string | object, spec: object = {}) => ({
  metadata: typeof metadata === 'string' ? { name: metadata } : metadata,
  spec,
});

/** Creates the helpers. `replica` is a getter, so that a test file can call this before its replica exists. */
export const createApiHelpers = (replica: () => LocalReplica) => {
  const mutate = (procedure: string, input: object) => replica().call('mutation', procedure, input);
  const query = async <S extends z.ZodType>(schema: S, procedure: string, input?: object) =>
    schema.parse(await replica().call('query', procedure, input));
  /** Calls a mutation that starts a job, and returns the job once it has finished. */
  const runJob = async (procedure: string, input: object): Promise<Job> => {
    const { jobId: id } = z.object({ jobId: z.string() }).parse(await mutate(procedure, input));
    return vi.waitUntil(async () => {
      const current = await query(JobSchema, 'jobs.show', { id });
      return isJobFinished(current.phase) && current;
    }, POLL_OPTIONS);
  };
  const listNodes = async () => (await query(nodeKind.listSchema, 'nodes.list')).items;
  return {
    query,
    mutate,
    runJob,
    listNodes,
    getVm: (name: string) => query(vmKind.resourceSchema, 'vms.get', { name }),
    /** Like `runJob`, but asserts that the job succeeded and returns its result. */
    expectJobSucceeds: async (procedure: string, input: object): Promise<Job['result']> => {
      const { phase, error, result } = await runJob(procedure, input);
      expect({ phase, error }, error?.message).toMatchObject({ phase: 'succeeded' });
      return result;
    },
    /** Starts, stops or updates a VM, and asserts that the VM's node applies the change. */
    expectChangeApplied: async (procedure: string, input: object): Promise<void> => {
      const { name, generation } = VmChangeSchema.parse(await mutate(procedure, input));
      const progress = await vi.waitUntil(async () => {
        const current = await query(VmChangeProgressSchema, 'vms.wait', { name, generation, waitMs: 2_000 });
        return current.state !== 'pending' && current;
      }, POLL_OPTIONS);
      expect(progress).toMatchObject({ state: 'applied', error: null });
    },
    waitForReadyNodes: (count: number) =>
      vi.waitFor(
        async () => expect((await listNodes()).filter(({ status }) => status.state === 'ready')).toHaveLength(count),
        POLL_OPTIONS,
      ),
    /** Returns the types of the events about `subject`, oldest first. */
    listEventTypes: async (subject: string) =>
      (await query(z.object({ events: z.array(EventSchema) }), 'events.list', { subject })).events
        .map(({ type }) => type)
        .toReversed(),
  };
};
